/** Validates the user lists in the secrets that routes name for basic auth. */
import { readUsers } from '../../model/traffic/htpasswd.js'
import type { Route } from '../../model/traffic/http-route.js'
import { invalidSpecError } from '../../model/validate.js'
import type { CertificateDeps } from './certificates.js'

/**
 * A missing secret is skipped here, because it is rejected when the spec is stored.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function rejectBadUsers({ view, open }: CertificateDeps, routes: readonly Route[], namespace: string): void {
  const checked = new Set<string>()
  for (const [index, { basicAuth }] of routes.entries()) {
    const secret = basicAuth && view.secretByName(basicAuth.secret, namespace)
    if (secret === undefined || checked.has(secret.id)) continue
    checked.add(secret.id)
    const { fault } = readUsers(new TextDecoder().decode(open(secret.id)))
    if (fault !== undefined)
      throw invalidSpecError(`routes[${index}].basicAuth.secret`, `in secret ${secret.name}, ${fault}`, secret.name)
  }
}

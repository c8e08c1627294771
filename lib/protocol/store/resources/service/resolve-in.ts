/** Resolves a service's spec against the tables. Pure. */

import { SkeinError } from '../../../../base/errors.js'
import { type IdFinder, resolveServiceSpec } from '../../../../model/spec/resolve-service.js'
import type { StoreView } from '../../view.js'
import { applyIsolation } from '../namespace/admit.js'
import { checkNamespace } from '../namespace/queries.js'

/**
 * Resolves a spec among the secrets, configs and networks of a namespace, and by its settings.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_NOT_ALLOWED; ERR_SKEIN_NOT_FOUND if the spec names a missing secret, config or network
 */
export function resolveIn(view: StoreView, namespace: string | undefined, spec: unknown): ReturnType<typeof resolveServiceSpec> {
  const idOf: IdFinder = (kind, name) => {
    const found = kind === 'network' ? view.networkByName(name, namespace) : view.payloadByName(kind, name, namespace)
    if (found !== undefined) return found.id
    checkNamespace(view, namespace)
    const message = `${kind} ${name}: there is none; create it before the service that uses it`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind, ref: name })
  }
  const found = resolveServiceSpec(spec, idOf, namespace)
  const tenant = namespace === undefined ? undefined : view.namespace(namespace)
  return tenant === undefined ? found : { spec: found.spec, resolved: applyIsolation(tenant, found.spec, found.resolved) }
}

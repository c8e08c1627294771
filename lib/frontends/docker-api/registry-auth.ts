/**
 * Stores the registry credentials that Docker clients send in `X-Registry-Auth`. Swarm keeps them with each service, but skein
 * keeps one set per registry and namespace.
 */
import { isOneOf, messageOf } from '../../base/errors.js'
import { type Credentials, readImage, tokenUser } from '../../model/data/image.js'
import { resolveServiceSpec } from '../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { string, struct } from './decode.js'
import type { ApiRequest, DockerApiDeps } from './route.js'

const readAuth = struct({ username: string, password: string, identitytoken: string })

/** Stores the request's login for the image's registry. Resolves with a warning if the login is not stored. */
export async function storeLogin(
  { cluster }: DockerApiDeps,
  { header, call }: ApiRequest,
  spec: ServiceSpec,
): Promise<readonly string[]> {
  const credentials = credentialsIn(header('x-registry-auth'))
  const registry = readImage(spec.task.image ?? '')?.registry
  if (credentials === undefined || registry === undefined) return []
  // A request that is refused must change nothing.
  resolveServiceSpec(spec)
  try {
    const present = (await cluster.registries.list(call)).items.find((login) => login.registry === registry)
    // A build job's short-lived token must not replace the login on which other services depend.
    if (present !== undefined && present.username !== credentials.username)
      return [
        `the credentials of ${present.username} for ${registry} are unchanged; to replace them, run skein registry login ${registry} --username USER --password-stdin`,
      ]
    const { warning } = await cluster.registries.login({ registry, ...credentials }, call)
    return warning === undefined ? [] : [warning]
  } catch (error) {
    if (!isOneOf(error, ['ERR_SKEIN_FORBIDDEN', 'ERR_SKEIN_PRECONDITION'])) throw error
    return [`the credentials for ${registry} were not stored: ${messageOf(error)}`]
  }
}

/** Decodes the header. Like Docker Engine, it treats a malformed header as absent. */
function credentialsIn(header = ''): Credentials | undefined {
  try {
    const { username, password, identitytoken } = readAuth(JSON.parse(Buffer.from(header, 'base64url').toString()), '')
    if (identitytoken) return { username: tokenUser, password: identitytoken }
    return username && password ? { username, password } : undefined
  } catch {
    return undefined
  }
}

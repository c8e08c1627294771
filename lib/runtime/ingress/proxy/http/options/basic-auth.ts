/**
 * The `basicAuth` option of an HTTP route (RFC 7617). The proxy checks each request's credentials against an htpasswd list from a
 * secret.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { messageOf } from '../../../../../base/errors.js'
import type { CatalogService } from '../../../../../model/traffic/catalog.js'
import { type HtpasswdUsers, readUsers } from '../../../../../model/traffic/htpasswd.js'
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import { type RequestContext, type RouteStep, setHeader } from '../request-context.js'
import { replaceHeader } from './headers.js'
import { passwordChecks } from './password-checks.js'

/** bcrypt reads 72 bytes of a password, but the time of apr1 grows with its length. */
const credentialsForm = /^basic +([+/a-z\d]{1,1024}={0,2})$/i
/** Accepted credentials that a route remembers, so that only a client's first request pays for a slow hash. */
const rememberedMax = 1_024
/** Caches the parsed user lists, because many routes may use the same long one. */
const parsedUsers = new WeakMap<object, Pick<HtpasswdUsers, 'hashes'>>()

export function basicAuth({ basicAuth: options }: RouteOptions, service: CatalogService): RouteStep | undefined {
  if (options === undefined) return undefined
  const { secret, realm = 'restricted', userHeader, removeHeader } = options
  const users = service.users?.find((each) => each.secret === secret) ?? { text: '' }
  const { hashes } = parsedUsers.get(users) ?? readUsers(users.text)
  parsedUsers.set(users, { hashes })
  // An unknown user's password is checked too, so that the time of the response does not tell which users exist.
  const [decoy] = hashes.values()
  if (decoy === undefined) return (request) => unavailable(request, `secret ${secret} has no user`)
  const [key, checks] = [randomBytes(32), new Map<string, Promise<boolean>>()]

  const verify = (credentials: Buffer, user: string, password: Buffer, client: string): Promise<boolean> | undefined => {
    const digest = createHmac('sha256', key).update(credentials).digest('base64')
    const known = checks.get(digest)
    if (known !== undefined) return known
    // The hash is checked on a worker thread, where owners take turns. Undefined if too many checks are queued.
    const check = passwordChecks
      .check({ owner: service.namespace ?? service.id, client, password, hash: hashes.get(user) ?? decoy })
      ?.then((isRight) => isRight && hashes.has(user))
    if (check === undefined) return undefined
    if (checks.size >= rememberedMax) checks.delete(checks.keys().next().value ?? '')
    checks.set(digest, check)
    void check.catch(() => false).then((isRight) => isRight || checks.delete(digest))
    return check
  }

  return async (request) => {
    const reject = (cause: string): void =>
      request.respond(401, {
        cause,
        body: 'a user name and a password are needed\n',
        headers: ['WWW-Authenticate', `Basic realm="${realm}", charset="UTF-8"`],
      })
    const encoded = credentialsForm.exec(request.header('authorization') ?? '')?.[1] ?? ''
    const credentials = Buffer.from(encoded, 'base64')
    const colon = credentials.indexOf(':')
    if (colon < 0) return reject('the request has no password')
    const check = verify(
      credentials,
      credentials.toString('utf8', 0, colon),
      credentials.subarray(colon + 1),
      request.client.address,
    )
    if (check === undefined) {
      const cause = 'too many passwords wait for their check'
      return request.respond(429, { cause, body: `${cause}\n`, headers: ['Retry-After', '1'] })
    }
    try {
      if (!(await check)) return reject('the user or the password is wrong')
    } catch (error) {
      return unavailable(request, messageOf(error))
    }
    // A second header of that name would reach the task unchecked.
    setHeader(request.headers, 'Authorization', removeHeader ? undefined : `Basic ${encoded}`)
    if (userHeader !== undefined) replaceHeader(request.headers, userHeader, [credentials.toString('latin1', 0, colon)])
  }
}

function unavailable(request: RequestContext, reason: string): void {
  request.respond(503, { cause: `basic auth failed: ${reason}`, body: 'the password cannot be checked\n' })
}

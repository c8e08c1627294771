/**
 * Decides which role may call which RPC method over a link, an authenticated connection to a peer. The rules come from the
 * methods' declarations, and an undeclared method is denied. Control methods are those behind the public API; the others are
 * internal calls between peers.
 *
 * `manager` and `worker` are peers. `operator` and `app` are clients with a manager's or a worker's credentials, and `key` is a
 * client with an access key. A role's scope lets it call a method for `any` node, or only for its `own`.
 */
import { SkeinError } from '../../base/errors.js'
import { type KeyHolder, labelOfKey } from '../../model/tenants/access-key.js'
import type { LinkRole } from '../security/index.js'
import type { CallLane } from './call.js'
import { type AnyMethod, methodNames, traitsOf } from './control.js'
import { type LinkMethod, peerMethods } from './peers/methods.js'
import { type AccessScope, accessPresets, hasRole, type NeededRole, type Principal } from './principal.js'

type LinkRules = LinkMethod & { readonly level?: number | undefined }

const controlPrefix = 'control.'

/** The name under which a control method is sent on a link. @internal */
export function wireNameOf(method: AnyMethod): string {
  return controlPrefix + method
}

/** True for the wire name of any control method, even of a newer release. */
export function isControl(method: string): boolean {
  return method.startsWith(controlPrefix)
}

/**
 * The access rules of every method, by its name on the wire. A control method that the last release lacks has the
 * feature level that introduced it.
 */
export const linkMethods: ReadonlyMap<string, LinkRules> = new Map([
  ...Object.entries(peerMethods),
  ...methodNames.map((method) => [wireNameOf(method), linkRulesOf(method)] as const),
])

/**
 * The link admits every access key, unless the method is closed to keys (`keyRole: 'none'`). `authorizeKey` checks the key's role
 * later.
 */
function linkRulesOf(method: AnyMethod): LinkRules {
  const { access, keyRole, effect, lane, level, isBulk } = traitsOf(method)
  return {
    scopes: { ...accessPresets[access], ...(keyRole !== 'none' && { key: 'any' }) },
    lane: lane ?? (effect === 'stream' ? 'streams' : undefined),
    level,
    ...(isBulk && { isBulk }),
  }
}

/** A lane is a class of calls with its own limit on calls in flight. */
export function laneOf(method: string): CallLane {
  return linkMethods.get(method)?.lane ?? 'other'
}

/** Returns the role's scope for the method, or an error that includes a hint. */
export function authorize(role: LinkRole, method: string): AccessScope | SkeinError<'ERR_SKEIN_FORBIDDEN'> {
  return linkMethods.get(method)?.scopes[role] ?? forbidden(role, method)
}

/** The rejection for an access key that lacks the role. @param what The method, or the part of it that needs the role. @internal */
export function authorizeKey(
  principal: Principal,
  method: AnyMethod,
  needed: NeededRole = traitsOf(method).keyRole,
  what = `call ${method}`,
): SkeinError<'ERR_SKEIN_FORBIDDEN'> | undefined {
  const { key } = principal
  if (key === undefined || hasRole(principal, needed)) return undefined
  const message = `access ${labelOfKey(key)} has the role ${key.role}, and may not ${what}; ${hintFor(key, needed)}`
  return new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: key.role, verb: wireNameOf(method) })
}

function hintFor({ namespace }: KeyHolder, needed: NeededRole): string {
  if (needed === 'none') return hints.key
  if (needed === 'clusterAdmin') return `the key reaches namespace ${namespace} only, and this is for the cluster's admin`
  return `that needs the role ${needed}, and an admin of namespace ${namespace} can create such a key`
}

/** Authorizes a method that targets a node. A caller with the scope `own` may only target itself. */
export function authorizeNode(
  { role, node }: Pick<Principal, 'role' | 'node'>,
  method: string,
  named: string | undefined,
): SkeinError<'ERR_SKEIN_FORBIDDEN'> | undefined {
  const scope = authorize(role, method)
  if (scope instanceof SkeinError) return scope
  const isAllowed = scope === 'any' || (named !== undefined && named === node)
  return isAllowed ? undefined : forbidden(role, `${method} on another node than its own (${node})`)
}

/**
 * Checks whether a caller with role `callerRole` may send this method to a peer with `role`. A worker is only sent methods that it may
 * call anyway.
 * @returns The rejection, if any: ERR_SKEIN_NOT_LEADER redirects to a manager, ERR_SKEIN_FORBIDDEN is final.
 */
export function authorizeOutgoing(role: LinkRole, method: string, callerRole: LinkRole): SkeinError | undefined {
  if (role === 'manager') return undefined
  const alsoSentTo = linkMethods.get(method)?.alsoSentTo
  if (alsoSentTo === 'anybody' || (alsoSentTo === 'workers' && role === 'worker')) return undefined
  // A worker cannot check an access key, and would forward the call with its own rights.
  if (role === 'worker' && isControl(method) && callerRole !== 'key') {
    const own = authorize(callerRole, method)
    if (own instanceof SkeinError) return own
    const scope = authorize(role, method)
    if (scope instanceof SkeinError) return scope
    // The worker forwards under its own identity, so an `own` method would be authorized for the wrong node.
    if (scope === 'any') return undefined
  }
  const hint = 'ask by --dir of a manager, or by --connect or connect() with the manager’s join string'
  const message = `${method} is for managers, and ${articles[role] ?? 'a'} ${role} was reached; ${hint}`
  return new SkeinError('ERR_SKEIN_NOT_LEADER', message, { leader: undefined })
}

function forbidden(role: LinkRole, method: string): SkeinError<'ERR_SKEIN_FORBIDDEN'> {
  return new SkeinError('ERR_SKEIN_FORBIDDEN', `${articles[role] ?? 'a'} ${role} may not call ${method}; ${hints[role]}`, {
    role,
    verb: method,
  })
}

const articles: Partial<Readonly<Record<LinkRole, string>>> = { operator: 'an', app: 'an' }

const hints: Readonly<Record<LinkRole, string>> = {
  manager: 'this method cannot be called remotely',
  operator: 'this method is for peers',
  worker:
    'its key reads, uses keys and acts on its own node: call this on a manager’s peer, or connect() with the manager’s join string',
  // A client that connects through a worker's directory also has this role, and gave no join string.
  app:
    'a worker’s directory or join string lets one read and use keys: ask a manager, by --dir of a manager, ' +
    'or by --connect or connect() with the manager’s join string',
  key: 'this method is for peers',
  newcomer: 'it has no certificate yet: join first',
  returning: 'its certificate is of a retired root: it must renew it first',
  demoted: 'it was demoted, and its certificate is still a manager’s: it must renew it first',
}

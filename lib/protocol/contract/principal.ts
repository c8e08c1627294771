/**
 * Defines the principal, the authenticated caller of an API method, and the sets of roles that a method can allow. `manager` and
 * `worker` are peers. `operator` and `app` are clients with a manager's or a worker's join string or directory, and `key` is a
 * client with an access key.
 */
import type { KeyHolder, KeyRole } from '../../model/tenants/access-key.js'
import { defaultNamespace } from '../../model/tenants/namespace.js'
import type { LinkRole } from '../security/index.js'

/** The authenticated caller. The API gate determines it, and it travels with a call that a manager passes on. */
export interface Principal {
  readonly role: LinkRole
  /** The node that the caller acts as. Always set for a worker. A node may undo its own changes, but not an operator's. */
  readonly node?: string | undefined
  /** Names the caller in events: a node's id, an access key's name, or another client's role and host. */
  readonly name?: string | undefined
  /** The host from which the caller's link comes. Absent for a call of a peer's own process. */
  readonly from?: string | undefined
  /** Set if, and only if, the role is `key`. */
  readonly key?: KeyHolder | undefined
}

/** How far a role may use a method: on `any` target, or only on its `own` node. A role without a scope is denied. */
export type AccessScope = 'any' | 'own'
export type RoleScopes = Partial<Readonly<Record<LinkRole, AccessScope>>>

const everybody = { manager: 'any', operator: 'any', worker: 'any', app: 'any' } as const

/**
 * The choices for a method's `access`. A worker's key shares a host with untrusted tasks. So it may read, coordinate and report on
 * its own node, but never operate the cluster.
 */
export const accessPresets = {
  everybody,
  /** Everybody, but the method does less for a worker's key. The API gate puts such a caller's role in the parameter `restrictedTo`. */
  restricted: everybody,
  operators: { manager: 'any', operator: 'any' },
  managers: { manager: 'any' },
  /** Operators, and a worker for its own node. */
  ownNode: { manager: 'any', operator: 'any', worker: 'own' },
  /** A node's agent, for its own node. No client may call it. */
  agents: { manager: 'any', worker: 'own' },
} as const satisfies Record<string, RoleScopes>

/** The choices for a method's `keyRole`, and the roles of the access keys that each admits. */
export const keyRights = {
  any: ['viewer', 'coordinator', 'deployer', 'admin'],
  viewer: ['viewer', 'deployer', 'admin'],
  coordinator: ['coordinator', 'deployer', 'admin'],
  deployer: ['deployer', 'admin'],
  admin: ['admin'],
  /** A method about the cluster itself. The key must also have no namespace. */
  clusterAdmin: ['admin'],
  /** A method of agents. */
  none: [],
} as const satisfies Record<string, readonly KeyRole[]>

export type NeededRole = keyof typeof keyRights

/** False for an access key whose role is insufficient. Other callers pass, because a method's `access` decides for them. */
export function hasRole({ role, key }: Principal, needed: NeededRole): boolean {
  if (key === undefined) return role !== 'key'
  const roles: readonly KeyRole[] = keyRights[needed]
  return roles.includes(key.role) && (needed !== 'clusterAdmin' || key.namespace === undefined)
}

/** The only namespace that the caller reaches. Undefined if it reaches all. */
export function confinedNamespaceOf(principal: Principal): string | undefined {
  if (principal.key !== undefined) return principal.key.namespace
  return isOperator(principal) ? undefined : defaultNamespace
}

/** True for a caller that may change what runs in the namespaces that it reaches. */
export function isOperator(principal: Principal): boolean {
  const { role, key } = principal
  return key === undefined ? role === 'manager' || role === 'operator' : hasRole(principal, 'deployer')
}

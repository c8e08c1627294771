/** The caller of a verb, and the roles that a verb may admit. */
import { defaultNamespace } from '../model/namespace.js'
import type { LinkRole } from '../security/index.js'

/** The authenticated caller. The gate determines it, and it travels with a call that a manager passes on. */
export interface Principal {
  readonly role: LinkRole
  /** The node that the caller acts as. Always set for a worker. A node may undo its own changes, but not an operator's. */
  readonly node?: string | undefined
  /** Names the caller in events: a node's id, or a client's role and host. */
  readonly name?: string | undefined
}

/** How far a role may use a method: on `any` target, or only on its `own` node. A role without a scope is denied. */
export type Scope = 'any' | 'own'
export type Scopes = Partial<Readonly<Record<LinkRole, Scope>>>

const everybody = { manager: 'any', operator: 'any', worker: 'any', app: 'any' } as const

/**
 * The choices for a verb's `access`. A worker's key shares a host with untrusted tasks. So it may read, coordinate and report on
 * its own node, but never operate the cluster.
 */
export const accesses = {
  everybody,
  /** Everybody, but the verb does less for a worker's key. The gate puts such a caller's role in the parameter `restrictedTo`. */
  restricted: everybody,
  operators: { manager: 'any', operator: 'any' },
  /** Operators, and a worker for its own node. */
  ownNode: { manager: 'any', operator: 'any', worker: 'own' },
  /** A node's agent, for its own node. No client may call it. */
  agents: { manager: 'any', worker: 'own' },
} as const satisfies Record<string, Scopes>

/** The only namespace that the caller reaches. Undefined if it reaches all. */
export function homeOf(principal: Principal): string | undefined {
  return isOperator(principal) ? undefined : defaultNamespace
}

export function isOperator({ role }: Principal): boolean {
  return role === 'manager' || role === 'operator'
}

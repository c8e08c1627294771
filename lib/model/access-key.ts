/** An access key lets a client act with one role, in one namespace. */

export const keyRoles = ['viewer', 'coordinator', 'deployer', 'admin'] as const
/** What an access key may do. See docs/guides/access.md. */
export type KeyRole = (typeof keyRoles)[number]

/** What the gate knows about the key of a caller. */
export interface KeyHolder {
  readonly id: string
  readonly name: string
  readonly role: KeyRole
  /** The only namespace that the key reaches. Absent for an admin of the cluster. */
  readonly namespace?: string | undefined
}

/** Names a key in events and errors: `key ci`, or `key shop/ci`. */
export function labelOfKey({ name, namespace }: Pick<KeyHolder, 'name' | 'namespace'>): string {
  return `key ${namespace === undefined ? '' : `${namespace}/`}${name}`
}

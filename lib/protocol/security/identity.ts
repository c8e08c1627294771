/** The roles and the identity that the TLS handshake establishes for the other end of a link, a connection to a peer. */

/**
 * The role of a process on a link.
 * - `manager`, `worker`: a peer with a node certificate.
 * - `operator`: a client with operator rights.
 * - `app`: a client with the rights of a worker's app.
 * - `key`: a client with the rights of its access key.
 * - `newcomer`: has no certificate yet and may only request one.
 * - `returning`: has a certificate from a retired root (an operator: from any but the newest root) and may only renew.
 *   A manager whose key is on record stays a `manager`.
 * - `demoted`: a former manager that still has a manager certificate and may only renew.
 */
export type LinkRole = 'manager' | 'worker' | 'operator' | 'app' | 'key' | 'newcomer' | 'returning' | 'demoted'

/** Roles a certificate can give: its OU. */
export const certifiedRoles = ['manager', 'worker', 'operator', 'app'] as const
/** A role that a certificate can grant. */
export type CertifiedRole = (typeof certifiedRoles)[number]

/** Which of a cluster's two join tokens. */
export type TokenRole = 'manager' | 'worker'

/** Which end of a link: who dialled, or who accepted. */
export type LinkSide = 'dialler' | 'acceptor'

/** The authenticated other end of a link. Code above the handshake relies on this and never inspects certificates. */
export interface Identity {
  /** Node id; '' for clients and newcomers. */
  readonly node: string
  readonly role: LinkRole
  readonly cluster: string
  /** Fingerprint of the authenticated public key. Empty for a newcomer. */
  readonly key: string
  /** The namespace of an access key that has one. */
  readonly namespace?: string
}

/** True for a client program, as opposed to a peer. */
export function isClient({ role }: Pick<Identity, 'role'>): boolean {
  return role === 'operator' || role === 'app' || role === 'key'
}

/** True for a member whose certificate only permits renewal. */
export function mustRenew({ role }: Pick<Identity, 'role'>): boolean {
  return role === 'returning' || role === 'demoted'
}

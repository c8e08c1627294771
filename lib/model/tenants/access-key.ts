/** An access key lets a client act with one role, in one namespace. */

import { hourMs } from '../../base/clock.js'
import { checkSchema, text } from '../validate.js'
import { type InNamespace, namespaceOf } from './namespace.js'

/** The roles that an access key can have. */
export const keyRoles = ['viewer', 'coordinator', 'deployer', 'admin'] as const
/** What an access key may do. See docs/guides/access.md. */
export type KeyRole = (typeof keyRoles)[number]

/** The facts about a caller's key that are used to authorise API calls. */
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

/** The replicated record. It holds a hash of the key's public half, so nothing in it helps to rebuild the key. */
export interface AccessKeyRecord extends InNamespace {
  /** The start of `fingerprint`. */
  readonly id: string
  readonly name: string
  readonly role: KeyRole
  /** SHA-256 of the public key, in hex. */
  readonly fingerprint: string
  /** The id of the anchor that the key's string pins. */
  readonly anchor: string
  /** An admin of the cluster. Its name counts among those of `default`. */
  readonly reachesAll?: true
  readonly expiresAtMs?: number
  /** The start of the last hour in which a client was connected with the key. */
  readonly usedAtMs?: number
  readonly createdBy: string
  readonly createdAtMs: number
  readonly version: number
}

/** What is left of a revoked key, so that its holder learns why it is refused. */
export interface RevokedKey extends KeyHolder {
  readonly revokedAtMs: number
}

/**
 * A trust anchor: the certificate that an access key pins instead of the cluster's root CA. It signs whichever roots the cluster
 * has, so a key survives a root rotation and a restore. Each root gets a new anchor, because whoever stole the old root has the
 * old anchor too.
 */
export interface KeyAnchor {
  /** The digest of `certificate`. */
  readonly id: string
  readonly certificate: Uint8Array
  /** The private key, encrypted. */
  readonly sealed: Uint8Array
  /** The digest of the issuing root at the time when the anchor was created. */
  readonly root: string
}

/** A list of all keys must fit into one message. */
export const accessKeysMax = 20_000
/** How many revoked keys are remembered. An older one is rejected as unknown instead of as revoked. */
export const revokedKeysRetained = 10_000

const nameSchema = text(/^[A-Za-z0-9][\w.@-]{0,62}$/, '1 to 63 letters, digits, -, _, . and @, first a letter or digit')

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkKeyName(value: unknown): string {
  return checkSchema(nameSchema, value, 'name')
}

export function idOfKey(fingerprint: string): string {
  return fingerprint.slice(0, 12)
}

/** The last use is recorded to the hour, so a key costs one write in that time. */
export function hourOf(wallMs: number): number {
  return Math.floor(wallMs / hourMs) * hourMs
}

export function holderOf({ id, name, role, namespace, reachesAll }: AccessKeyRecord): KeyHolder {
  return { id, name, role, ...(!reachesAll && { namespace: namespaceOf({ namespace }) }) }
}

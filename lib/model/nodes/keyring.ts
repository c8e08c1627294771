/**
 * The rotating keys that encrypt UDP datagrams between peers. The ring holds three keys, so every node has a key before its first
 * use and after its last. The ring is stored in the cluster record and sent to workers.
 * Source: SwarmKit's keymanager and libnetwork, where `keys[1]` is the primary.
 */
import { assert } from '../../base/assert.js'
import { hourMs } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'

export interface ClusterKey {
  /** One byte on the wire. Ids increase by one and wrap from 255 to 0. */
  readonly id: number
  /** 32 random bytes. */
  readonly secret: Uint8Array
  /** The number of removed nodes when this key was created. A node removed later may know the key. */
  readonly removals: number
}

export interface Keyring {
  /** Decrypts datagrams from nodes that missed the last rotation. */
  readonly previous: ClusterKey | undefined
  /** Encrypts outgoing datagrams. */
  readonly primary: ClusterKey
  /** Decrypts datagrams from nodes that received the next rotation earlier than this node. */
  readonly next: ClusterKey
  /** Leader's wall clock at the last rotation. */
  readonly rotatedAtMs: number
}

export const keyBytes = 32
/**
 * How long a key is the primary. This keeps a key far below NIST's limit of 2^32 packets. With a shorter period, an absent node
 * would miss more rotations.
 */
export const rotationPeriodMs = 12 * hourMs

/** The time between the rotations that follow a node's removal. Every live node must receive each rotation within this time. */
export const removalPeriodMs = 30_000

/** The first ring of a cluster. */
export function initialKeyring([first, second]: readonly [Uint8Array, Uint8Array], atMs: number, removals = 0): Keyring {
  const primary = { id: 0, secret: first, removals }
  return { previous: undefined, primary, next: { id: 1, secret: second, removals }, rotatedAtMs: atMs }
}

/** Shifts the ring by one. The next key, which all nodes already hold, becomes the primary. */
export function rotateKeyring({ primary, next }: Keyring, secret: Uint8Array, atMs: number, removals = 0): Keyring {
  assert(secret.length === keyBytes, 'a cluster key has 32 bytes')
  return { previous: primary, primary: next, next: { id: (next.id + 1) & 0xff, secret, removals }, rotatedAtMs: atMs }
}

/**
 * Milliseconds until the next rotation, or 0 if it is due. The period is shorter while a removed node may know one of the keys.
 * The result never exceeds one period, even if the wall clock was set back.
 */
export function rotationDueInMs({ previous, primary, next, rotatedAtMs }: Keyring, nowMs: number, removals = 0): number {
  const isClean = [previous, primary, next].every((key) => key === undefined || key.removals === removals)
  const periodMs = isClean ? rotationPeriodMs : removalPeriodMs
  return Math.min(periodMs, Math.max(0, rotatedAtMs + periodMs - nowMs))
}

export function keyOf({ previous, primary, next }: Keyring, id: number): ClusterKey | undefined {
  if (primary.id === id) return primary
  return next.id === id ? next : previous?.id === id ? previous : undefined
}

/** Reuses the key objects of `known` where the secrets are equal, because derived keys are cached by the secret's identity. */
export function reuseKnownKeys(ring: Keyring, known: Keyring | undefined): Keyring {
  const same = (key: ClusterKey): ClusterKey => {
    const before = known && keyOf(known, key.id)
    return before !== undefined && Buffer.compare(before.secret, key.secret) === 0 ? before : key
  }
  return { ...ring, previous: ring.previous && same(ring.previous), primary: same(ring.primary), next: same(ring.next) }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkKeyring(ring: Keyring, path = 'keyring'): Keyring {
  const keys = [ring.previous, ring.primary, ring.next].filter((key) => key !== undefined)
  const isSound = ({ id, secret }: ClusterKey): boolean =>
    Number.isInteger(id) && id >= 0 && id <= 0xff && secret.length === keyBytes
  if (keys.every(isSound) && new Set(keys.map(({ id }) => id)).size === keys.length) return ring
  throw new SkeinError('ERR_SKEIN_INVALID_SPEC', `${path}: expected keys of ${keyBytes} bytes with ids of their own in 0..255`, {
    path,
  })
}

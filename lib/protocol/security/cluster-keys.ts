/**
 * Creates, rotates and decrypts the keyring with which peers encrypt their UDP datagrams. It is stored in the replicated `Access`
 * record, encrypted (sealed) with the data key, which only managers have.
 */
import { randomBytes } from 'node:crypto'
import type { Access } from '../../model/nodes/access.js'
import { type ClusterKey, initialKeyring, type Keyring, keyBytes, rotateKeyring } from '../../model/nodes/keyring.js'
import type { AuthorityWorld } from './authority.js'
import { seal, unseal } from './seal.js'

type Sealing = Pick<AuthorityWorld, 'cluster' | 'dataKey'>

/** Rotates the record's keyring, or creates the first one. @param removals Number of nodes removed so far. */
export function withNextKeyring(access: Access, context: AuthorityWorld, removals: number): Access {
  const { keyring } = access
  const next =
    keyring === undefined
      ? initialKeyring([randomBytes(keyBytes), randomBytes(keyBytes)], context.nowMs, removals)
      : rotateKeyring(openKeyring(keyring, context), randomBytes(keyBytes), context.nowMs, removals)
  return { ...access, keyring: eachKey(next, ({ id, secret }) => seal(context.dataKey, purposeOf(id, context), secret)) }
}

/** Unseals the keys. @throws {SkeinError} ERR_SKEIN_CORRUPT when the data key is wrong */
export function openKeyring(sealed: Keyring, context: Sealing): Keyring {
  return eachKey(sealed, ({ id, secret }) => unseal(context.dataKey, purposeOf(id, context), secret))
}

function eachKey(ring: Keyring, secretOf: (key: ClusterKey) => Uint8Array): Keyring {
  const mapKey = (key: ClusterKey): ClusterKey => ({ ...key, secret: secretOf(key) })
  return { ...ring, previous: ring.previous && mapKey(ring.previous), primary: mapKey(ring.primary), next: mapKey(ring.next) }
}

function purposeOf(id: number, { cluster }: Sealing): string {
  return `datagram key ${id} of ${cluster}`
}

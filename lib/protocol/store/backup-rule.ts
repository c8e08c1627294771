/**
 * A backup rule says how one kind of row in the replicated store is converted when it is saved to a backup, and when it is
 * restored into a new cluster. The helpers cover the common cases: raising versions, and re-encrypting (sealing) secret values
 * with the new cluster's key.
 */
import { SkeinError } from '../../base/errors.js'

/** Both functions return undefined to leave the row out. */
export interface BackupRule<Key, Item> {
  /** Converts a record for the backup. Rows arrive in the order of their kinds' numeric codes. */
  readonly save: (record: Item, saving: BackupRuleContext, key: Key) => Item | undefined
  /** The record as the new cluster holds it. */
  readonly restore: (record: Item, restoring: RestoreRuleContext) => Item | undefined
}

/** A record whose value is encrypted with the cluster's data key, and bound to the record's id. */
export interface SealedRecord {
  readonly id: string
  readonly sealed: Uint8Array
}

export interface BackupRuleContext {
  /** Returns the plaintext, because a backup is sealed with a key of its own. */
  readonly unseal: (record: SealedRecord) => Uint8Array
  /** A saved row adds the keys of later rows that depend on it. */
  readonly needed: Set<string>
}

export interface RestoreRuleContext {
  /** Seals a value with the new cluster's data key. */
  readonly seal: (id: string, data: Uint8Array) => Uint8Array
  /** Added to every version, so that the new cluster's versions exceed the old cluster's and keep their order. */
  readonly jump: number
}

export function unchanged<Item>(record: Item): Item {
  return record
}

export function withRaisedVersion<Item extends { readonly version: number }>(record: Item, { jump }: RestoreRuleContext): Item {
  return { ...record, version: record.version + jump }
}

/** @throws {SkeinError} ERR_SKEIN_CORRUPT that names `what` and the `hint` */
export function unsealRecord<Item extends SealedRecord>(
  record: Item,
  { unseal }: BackupRuleContext,
  what: string,
  hint: string,
): Item {
  try {
    return { ...record, sealed: unseal(record) }
  } catch (cause) {
    const message = `${what}: it does not open with this cluster's key, and a backup without it would not be whole; ${hint}`
    throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: what }, { cause })
  }
}

export function resealRecord<Item extends SealedRecord>(record: Item, { seal }: RestoreRuleContext): Item {
  return { ...record, sealed: seal(record.id, record.sealed) }
}

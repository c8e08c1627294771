/** The records of the key-value table, and the limits of its transactions and lifetimes. */

import { dayMs } from '../../base/clock.js'
import type { InNamespace } from '../tenants/namespace.js'

/** The maximum number of checks, and of writes, in one transaction. Applying that many blocks a manager for a few milliseconds. */
export const transactionItemsMax = 1_000
/** All keys and values of one transaction. The rest of a command's 1.5 MiB is left for the operations. */
export const transactionBytesMax = 1.25 * 1024 * 1024
export const ttlMsMax = 365 * dayMs

/** A replicated key with its value. */
export interface KeyValue extends InNamespace {
  readonly key: string
  readonly value: Uint8Array
  readonly version: number
  /** In the leader's time. */
  readonly expiresAtMs?: number
  /** The id of the lease that the writing process keeps renewing. The key is deleted when that lease ends. */
  readonly lease?: string
}

/** Rounds up a duration, which is often computed, as with jitter. Anything else is left for validation to reject. */
export function roundUpMs<Value>(value: Value): Value | number {
  return typeof value === 'number' && value > 0 ? Math.ceil(value) : value
}

/** Largest value of a key. */
export const valueBytesMax = 1024 * 1024

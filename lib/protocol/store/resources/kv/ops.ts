/**
 * The Raft log operations of the key-value store. Every manager applies them deterministically. An operation that throws rejects
 * its whole command, which is how a transaction's checks work.
 */

import { SkeinError } from '../../../../base/errors.js'
import { bytes, integer, natural, optional, type Reader, string } from '../../../../base/wire/decode.js'
import { type KeyValue, valueBytesMax } from '../../../../model/apps/kv.js'
import { levelFor } from '../../../../model/capabilities.js'
import type { InNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { type FieldsOf, operation } from '../../operation.js'
import { leaseOf } from '../lease/ops.js'
import { checkTenantCapacity } from '../namespace/capacity.js'
import { operationInNamespace } from '../namespace/operation.js'
import { keyRow } from './rows.js'

/** Longest key, in bytes of UTF-8. */
export const keyBytesMax = 512
/** The limit on all keys and values of `default` together. Every manager holds them in memory. */
export const allKeysBytesMax = 512 * 1024 * 1024
/** One command deletes all keys of a lease. More keys would stall every manager for a large part of an election timeout. */
export const ephemeralKeysMax = 20_000

const absentOrVersion: Reader<number | 'absent'> = (value, path) => (value === 'absent' ? value : natural(value, path))
const put = { key: string, value: bytes, ifVersion: optional(absentOrVersion) }
const lifetime = { key: string, ttlMs: optional(natural), lease: optional(string) }

/** An `isAnonymous` operation makes no event, so its command names no requester. An undefined `namespace` means `default`. */
export const kvOps = {
  /** Rejects the command unless the key has this version and this value. */
  'kv.check': operationInNamespace(
    {
      isAnonymous: true,
      fields: { key: string, version: optional(absentOrVersion), value: optional(bytes) },
    },
    ({ tables }, { key, version, value, namespace }) => {
      rejectOver('key', Buffer.byteLength(key), keyBytesMax)
      const found = tables.key(key, namespace)
      if (version !== undefined) checkVersion(key, found?.version, version)
      if (value === undefined || (found !== undefined && Buffer.compare(found.value, value) === 0)) return
      throw conflict(
        key,
        found?.version,
        0,
        `expected a certain value, but it ${found === undefined ? 'is absent' : 'has another'}`,
      )
    },
  ),
  /**
   * Follows the `kv.put` of the same key. The key is deleted after `ttlMs` or when its writer's lease ends, whichever comes
   * first.
   */
  'kv.lifetime': operationInNamespace({ isAnonymous: true, fields: lifetime }, setKeyLifetime),
  /** The sum is the command's result. `ttlMs` applies only if the key is created. */
  'kv.increment': operationInNamespace(
    { isAnonymous: true, fields: { key: string, by: integer, ttlMs: optional(natural) } },
    (draft, op) => {
      const was = liveKey(draft, op)
      draft.result = writeCounter(draft, op, was, counterOf(was) + op.by)
    },
  ),
  /** Like `kv.increment`, but adds no more than reaches `max`. The result is the count before. */
  'kv.count': operationInNamespace(
    { isAnonymous: true, level: levelFor('cappedCounts'), fields: { key: string, by: natural, max: natural, ttlMs: natural } },
    (draft, op) => {
      const was = liveKey(draft, op)
      const before = counterOf(was)
      if (Number.isNaN(before) || before < op.max) writeCounter(draft, op, was, Math.min(before + op.by, op.max))
      draft.result = before
    },
  ),
  /** Replaces the time to live. The result is 1, or 0 if the key is absent or has expired. */
  'kv.touch': operationInNamespace({ isAnonymous: true, fields: { key: string, ttlMs: natural } }, (draft, op) => {
    const found = draft.tables.key(op.key, op.namespace)
    const isLive = found !== undefined && !isExpired(found, draft)
    if (isLive) setKeyLifetime(draft, op)
    draft.result = Number(isLive)
  }),
  /** Deletes at most `count` expired keys, earliest first. */
  'kv.expire': operation({ isAnonymous: true, fields: { count: natural } }, (draft, { count }) => {
    let left = count
    for (const record of draft.tables.keyLifetimes.expiring()) {
      if (left-- === 0 || !isExpired(record, draft)) return
      draft.write(keyRow(record, undefined))
    }
  }),
  'kv.put': operationInNamespace({ isAnonymous: true, fields: put }, putKey),
  /** Deleting a missing key succeeds. */
  'kv.delete': operationInNamespace({ isAnonymous: true, fields: { key: string } }, (draft, op) => {
    if (draft.tables.key(op.key, op.namespace) !== undefined) draft.write(keyRow(op, undefined))
  }),
}

function putKey(draft: StoreDraft, op: FieldsOf<typeof put> & InNamespace): void {
  const { key, value, namespace } = op
  const { version } = draft
  checkPut(draft, op)
  draft.write(keyRow(op, namespace === undefined ? { key, value, version } : { namespace, key, value, version }))
}

function checkPut({ tables }: StoreDraft, { key, value, ifVersion, namespace }: FieldsOf<typeof put> & InNamespace): void {
  rejectOver('key', Buffer.byteLength(key), keyBytesMax)
  rejectOver('value', value.byteLength, valueBytesMax)
  if (key === '')
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'key: expected at least one character, got ""', { option: 'key', got: key })
  const was = tables.key(key, namespace)
  if (ifVersion !== undefined) checkVersion(key, was?.version, ifVersion)
  const grownBytes = value.byteLength - (was?.value.byteLength ?? -Buffer.byteLength(key))
  if (namespace !== undefined) {
    const subject = `key ${key}`
    if (was === undefined) checkTenantCapacity(tables, namespace, 'keys', tables.keyUse.keys, { subject, more: 1 })
    checkTenantCapacity(tables, namespace, 'keyBytes', tables.keyUse.keyBytes, { subject, more: grownBytes })
  } else if (grownBytes > 0) rejectOver('all keys together', tables.keysBytes + grownBytes, allKeysBytesMax)
}

/** A count added to an expired key would be deleted with it a moment later. */
function liveKey(draft: StoreDraft, { key, namespace }: Pick<KeyValue, 'key' | 'namespace'>): KeyValue | undefined {
  const found = draft.tables.key(key, namespace)
  return found !== undefined && isExpired(found, draft) ? undefined : found
}

/** Keeps the lifetime of a live key. Returns the sum. */
function writeCounter(
  draft: StoreDraft,
  op: FieldsOf<typeof lifetime> & InNamespace,
  was: KeyValue | undefined,
  sum: number,
): number {
  const { key, namespace } = op
  if (!Number.isSafeInteger(sum)) {
    const message = `key ${key}: its value and the sum must be whole decimal numbers within ±${Number.MAX_SAFE_INTEGER}; put such a number, or delete the key`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'counter', reason: 'wrong-value' })
  }
  const value = digitsOf(sum)
  const put = namespace === undefined ? { key, value } : { key, value, namespace }
  if (was !== undefined && (was.expiresAtMs ?? was.lease) !== undefined) {
    checkPut(draft, put)
    draft.write(keyRow(was, { ...was, value, version: draft.version }))
  } else putKey(draft, put)
  if (was === undefined && op.ttlMs !== undefined) setKeyLifetime(draft, op)
  return sum
}

function setKeyLifetime(draft: StoreDraft, { key, ttlMs, lease, namespace }: FieldsOf<typeof lifetime> & InNamespace): void {
  const was = draft.tables.key(key, namespace)
  if (was === undefined) return
  if (lease !== undefined) checkLease(draft, was, lease)
  const expiry = ttlMs !== undefined && { expiresAtMs: Math.ceil(draft.atMs) + ttlMs }
  draft.write(keyRow(was, { ...was, ...expiry, ...(lease !== undefined && { lease }) }))
}

function checkLease(draft: StoreDraft, { key, namespace }: KeyValue, lease: string): void {
  /** Throws if the lease has ended. */
  leaseOf(draft, lease, namespace)
  const [size, limit] = [draft.tables.keyLifetimes.countOf(lease) + 1, ephemeralKeysMax]
  if (size <= limit) return
  const message = `key ${key}: at most ${limit} ephemeral keys for one peer or client; delete some, or use ttlMs`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'ephemeral keys', size, limit })
}

function isExpired({ expiresAtMs }: KeyValue, { atMs }: StoreDraft): boolean {
  return expiresAtMs !== undefined && expiresAtMs <= atMs
}

/** NaN if the value is not a safe integer in decimal. An absent key counts as 0. */
function counterOf(found: KeyValue | undefined): number {
  if (found === undefined) return 0
  const { value } = found
  let text = ''
  for (let at = 0; at < value.length && at < 20; at++) text += String.fromCharCode(value[at] as number)
  return /^-?\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : Number.NaN
}

/** Several times faster than a `TextEncoder`, which allocates outside the heap. */
function digitsOf(count: number): Uint8Array {
  const text = String(count)
  const digits = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at++) digits[at] = text.charCodeAt(at)
  return digits
}

function checkVersion(key: string, version: number | undefined, expected: number | 'absent'): void {
  if (expected === (version ?? 'absent')) return
  const message = `expected ${describeVersion(expected)}, but it is ${describeVersion(version ?? 'absent')}`
  throw conflict(key, version, expected === 'absent' ? 0 : expected, message)
}

function conflict(key: string, version: number | undefined, expected: number, message: string): SkeinError {
  const current = version === undefined ? undefined : { id: key, version }
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', `key ${key}: ${message}; read it again`, { expected, current })
}

function describeVersion(version: number | 'absent'): string {
  return version === 'absent' ? 'absent' : `version ${version}`
}

function rejectOver(what: string, size: number, limit: number): void {
  if (size > limit) throw new SkeinError('ERR_SKEIN_TOO_LARGE', `${what}: ${size} bytes, at most ${limit}`, { what, size, limit })
}

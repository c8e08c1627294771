/**
 * Validates the arguments of cache calls in the app's process. Calls are sent in batches, and one invalid operation would
 * otherwise fail its whole batch. Pure.
 */

import { SkeinError } from '../../base/errors.js'
import { packData } from '../../base/wire/app-data.js'
import { decodeWithBuffers } from '../../base/wire/codec.js'
import { keyBytesMax, nameCharsMax, valueBytesMax } from '../../model/apps/cache.js'
import { ttlMsMax } from '../../model/apps/kv.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { CacheDefaults } from './types.js'

const keysMax = 10_000

export function checkedName(call: string, name: string, charsMax = nameCharsMax): string {
  if (typeof name === 'string' && name.length <= charsMax && /^[\w.:@-]+$/.test(name)) return name
  throw invalidOption('name', `${call}: name: expected 1 to ${charsMax} letters, digits and _.:@-`, undefined)
}

export function checkedKey(call: string, key: string): string {
  if (typeof key !== 'string' || !key.isWellFormed())
    throw invalidOption('key', `${call}: expected a key or prefix as text of whole characters`, undefined)
  const size = Buffer.byteLength(key)
  if (size <= keyBytesMax) return key
  const message = `${call}: the key has ${size} bytes, at most ${keyBytesMax}; use a hash of it`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'key', size, limit: keyBytesMax })
}

export function checkedKeys(call: string, keys: readonly string[]): readonly string[] {
  if (!Array.isArray(keys)) throw invalidOption('keys', `${call}: expected an array of keys`, undefined)
  if (keys.length <= keysMax) return Array.from(keys, (key) => checkedKey(call, key))
  const message = `${call}: ${keys.length} keys, at most ${keysMax}; split them into several calls`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'keys', size: keys.length, limit: keysMax })
}

export function lifetimeOf(call: string, o: CacheDefaults | undefined): { readonly ttlMs?: number } {
  if (typeof o === 'number') throw invalidOption('options', `${call}: expected options, as in { ttlMs: ${o} }`, o)
  const ttlMs = o?.ttlMs
  if (ttlMs === undefined) return {}
  if (typeof ttlMs === 'number' && ttlMs > 0 && ttlMs <= ttlMsMax) return { ttlMs: Math.ceil(ttlMs) }
  throw invalidOption('ttlMs', `${call}: ttlMs: expected milliseconds from 1 to ${ttlMsMax} (a year)`, ttlMs)
}

/** Undefined for a value that is undefined or too large. */
export function encodeCacheValue(call: string, value: unknown): Uint8Array | undefined {
  if (value === undefined) return undefined
  const bytes = packData(value, 'value', valueBytesMax)
  if (!('message' in bytes)) return bytes
  if (bytes.sizeBytes !== undefined) return undefined
  throw invalidOption('value', `${call}: ${bytes.message}`, undefined)
}

/** Bytes come back as Buffers, which satisfy the declared type of both a `Buffer` and a `Uint8Array`. */
export function decodeCacheValue(bytes: Uint8Array | null | undefined): unknown {
  return bytes?.length ? decodeWithBuffers(bytes) : undefined
}

/**
 * Checks, copies and encodes the queries and results of an app's state machine. Only plain data is accepted: values that arrive
 * unchanged in another process. The wire codec would silently alter anything else. Pure.
 */
import { types } from 'node:util'
import { decode } from '../../base/wire/codec.js'
import { encodeKeepingMarks } from '../../base/wire/leading-mark.js'
import { messageBytesMax } from '../../model/apps/machine.js'

/** The maximum nesting. It is below the wire codec's limit, and also stops the recursion on a circular value. */
const depthMax = 32
/** An upper bound on the encoding overhead of one value. */
const valueBytes = 9

export type CloneResult =
  /** `sizeBytes` is at least the encoded size. */
  | { readonly ok: true; readonly value: unknown; readonly sizeBytes: number }
  | { readonly ok: false; readonly reason: string; readonly sizeBytes: number }

export const plainDataHint = 'use null, booleans, numbers, strings, dates, bytes, and arrays and plain objects of these'

class NotPlain extends Error {}

/** Makes a deep copy, so that later changes of the original do not reach it. Never throws. */
export function copyPlain(value: unknown): CloneResult {
  const counter = { sizeBytes: valueBytes }
  try {
    return { ok: true, value: copyOf(value, 0, counter), sizeBytes: counter.sizeBytes }
  } catch (error) {
    return {
      ok: false,
      reason: error instanceof NotPlain ? error.message : 'has a getter that throws',
      sizeBytes: counter.sizeBytes,
    }
  }
}

/** Encodes a value that `copyPlain` accepted. The list keeps `undefined` apart from `null`. */
export function encodePlain(value: unknown): Uint8Array {
  return encodeKeepingMarks(value === undefined ? [] : [value])
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function decodePlain(data: Uint8Array): unknown {
  const list = decode(data, messageBytesMax)
  return Array.isArray(list) ? list[0] : undefined
}

/** A copy with a buffer of its own, which an app may keep or change. */
export function ownBytes(bytes: Uint8Array): Buffer {
  return Buffer.from(new Uint8Array(bytes).buffer)
}

function copyOf(value: unknown, depth: number, counter: { sizeBytes: number }): unknown {
  const isBytes = types.isUint8Array(value)
  counter.sizeBytes += valueBytes + (isBytes ? value.length : typeof value === 'string' ? Buffer.byteLength(value) : 0)
  if (counter.sizeBytes > messageBytesMax) throw new NotPlain(`is larger than ${messageBytesMax} bytes`)
  if (['function', 'symbol', 'bigint'].includes(typeof value)) throw new NotPlain(`holds a ${typeof value}`)
  if (typeof value !== 'object' || value === null) return value
  if (isBytes) return Buffer.isBuffer(value) ? ownBytes(value) : new Uint8Array(value)
  if (types.isDate(value)) {
    if (Number.isNaN(value.getTime())) throw new NotPlain('holds an invalid date')
    counter.sizeBytes += valueBytes
    return new Date(value)
  }
  if (depth === depthMax) throw new NotPlain(`has a cycle or more than ${depthMax} levels`)
  if (Array.isArray(value)) return Array.from(value, (item) => copyOf(item, depth + 1, counter))
  // Compare the depth of the prototype chain, because `Object.prototype` differs in a `vm` context.
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null)
    throw new NotPlain(`holds an instance of ${value.constructor?.name || 'a class'}`)
  const copy: Record<string, unknown> = {}
  for (const [key, item] of Object.entries(value)) {
    if (key === '__proto__') throw new NotPlain('has the key __proto__')
    copy[copyOf(key, depth, counter) as string] = copyOf(item, depth + 1, counter)
  }
  return copy
}

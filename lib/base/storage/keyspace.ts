import { assert } from '../assert.js'
import type { Range } from './storage.js'

/** One component of a key. Strings sort first, by UTF-8 bytes, then numbers by value. */
export type KeyPart = string | number

const textTag = 0x01
const numberTag = 0x02
const end = 0x00
const escaped = 0xff

/**
 * A key made of parts, such that keys sort as their parts do, part by part, and a key's first parts are its prefix.
 * A text is its UTF-8 bytes ended by 00 (a 00 inside becomes 00 ff); a number (safe integer from 0) is 8 bytes, big-endian.
 */
export function makeKey(...parts: readonly KeyPart[]): Uint8Array {
  return Buffer.concat(parts.map((part) => (typeof part === 'number' ? numberBytes(part) : textBytes(part))))
}

/** All keys that have these parts as a prefix. */
export function keysUnder(...parts: readonly KeyPart[]): Range {
  return prefixRange(makeKey(...parts))
}

/** All keys that begin with these bytes. */
export function prefixRange(prefix: Uint8Array): Range {
  const lt = afterPrefix(prefix)
  return { gte: prefix, ...(lt !== undefined && { lt }) }
}

/** The smallest key above every key with this prefix; undefined when there is none (only ff bytes). */
function afterPrefix(prefix: Uint8Array): Uint8Array | undefined {
  const last = prefix.findLastIndex((byte) => byte !== 0xff)
  if (last === -1) return undefined
  // Copy explicitly: `Buffer.slice` returns a view, so the increment would change the prefix.
  const after = Uint8Array.from(prefix.subarray(0, last + 1))
  after[last] = (after[last] as number) + 1
  return after
}

function numberBytes(value: number): Uint8Array {
  assert(Number.isSafeInteger(value) && value >= 0, 'numbers in keys are safe integers from 0')
  const bytes = Buffer.allocUnsafe(9)
  bytes[0] = numberTag
  bytes.writeUInt32BE(Math.floor(value / 2 ** 32), 1)
  bytes.writeUInt32BE(value % 2 ** 32, 5)
  return bytes
}

function textBytes(text: string): Uint8Array {
  const plain = Buffer.from(text)
  const bytes: number[] = [textTag]
  for (const byte of plain) {
    bytes.push(byte)
    if (byte === end) bytes.push(escaped)
  }
  bytes.push(end)
  return Buffer.from(bytes)
}

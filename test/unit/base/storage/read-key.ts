import { SkeinError } from '../../../../lib/base/errors.js'
import type { KeyPart } from '../../../../lib/base/storage/keyspace.js'

// The encoding of storage keys is duplicated here on purpose, so that changing it fails the tests.
const textTag = 0x01
const numberTag = 0x02
const end = 0x00
const escaped = 0xff

/** The parts of a key made by `makeKey`. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readKey(key: Uint8Array): KeyPart[] {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length)
  const parts: KeyPart[] = []
  let at = 0
  while (at < bytes.length) {
    const tag = bytes[at++]
    if (tag === numberTag && at + 8 <= bytes.length) {
      parts.push(bytes.readUInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4))
      at += 8
    } else if (tag === textTag) {
      const plain: number[] = []
      for (;;) {
        const byte = bytes[at++]
        if (byte === undefined) throw badKey(at)
        if (byte === end && bytes[at] !== escaped) break
        if (byte === end) at++
        plain.push(byte)
      }
      parts.push(Buffer.from(plain).toString())
    } else throw badKey(at)
  }
  return parts
}

function badKey(at: number): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `not a key: broken at byte ${at}`, { path: `key[${at}]` })
}

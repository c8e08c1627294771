/**
 * Turns a message between socket.io servers into bytes: JSON with binary attachments, so a client of another server receives
 * the same values as a local client. Pure, except for a random marker.
 *
 * The layout is a list of sections, each after its length in four bytes: the JSON text, and then a marker and the attachments if
 * there are any. In the text, the marker and a number stand for an attachment.
 */

import { randomUUID } from 'node:crypto'
import { types } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import { sumBy } from '../../../base/values/sum.js'

const lengthBytes = 4

/** @throws ERR_SKEIN_TOO_LARGE, and the errors of `JSON.stringify` */
export function encodeMessage(message: object, bytesMax: number, what: string): Buffer {
  const [marker, attachments]: [string, Uint8Array[]] = [randomUUID(), []]
  const detach = (value: unknown): unknown => (isBinary(value) ? `${marker}${attachments.push(bytesOf(value)) - 1}` : value)
  // Binary values are replaced from their container. Otherwise `Buffer.toJSON` would first make an array of every byte.
  const text = JSON.stringify(message, (_key, value: unknown) => {
    if (typeof value !== 'object' || value === null || isBinary(value)) return detach(value)
    if (!Object.values(value).some(isBinary)) return value
    return Array.isArray(value)
      ? value.map(detach)
      : Object.fromEntries(Object.entries(value).map(([key, each]) => [key, detach(each)]))
  })
  const sections = [Buffer.from(text), ...(attachments.length > 0 ? [Buffer.from(marker)] : []), ...attachments]
  const size = sumBy(sections, ({ length }) => lengthBytes + length)
  if (size > bytesMax) {
    const message = `${what} has ${size} bytes, at most ${bytesMax}; it was not sent. Send less at once, or a key or URL of the data`
    throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'message', size, limit: bytesMax })
  }
  const bytes = Buffer.allocUnsafe(size)
  let at = 0
  for (const section of sections) {
    at = bytes.writeUInt32BE(section.length, at)
    bytes.set(section, at)
    at += section.length
  }
  return bytes
}

/** Undefined if the bytes are not a message. */
export function decodeMessage(bytes: Buffer): unknown {
  const sections: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    const start = at + lengthBytes
    if (start > bytes.length) return undefined
    at = start + bytes.readUInt32BE(at)
    if (at > bytes.length) return undefined
    sections.push(bytes.subarray(start, at))
  }
  const [text, marker] = sections.slice(0, 2).map(String)
  const attach = (_key: string, value: unknown): unknown =>
    typeof value === 'string' && value.startsWith(marker ?? '') ? sections[2 + Number(value.slice(marker?.length))] : value
  try {
    return JSON.parse(text ?? '', marker === undefined ? undefined : attach)
  } catch {
    return undefined // another program uses the topic
  }
}

function isBinary(value: unknown): value is ArrayBufferView | ArrayBufferLike {
  return typeof value === 'object' && (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
}

function bytesOf(value: ArrayBufferView | ArrayBufferLike): Uint8Array {
  return ArrayBuffer.isView(value) ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength) : new Uint8Array(value)
}

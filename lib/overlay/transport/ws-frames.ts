/**
 * Writes and reads the plain WebSocket frame: final, binary, and with a mask of zeros if it comes from the dialler. Links send no
 * other frame until they close. The general code of `ws` would add a twentieth to the time of a single write. Pure.
 * @see RFC 6455 §5.2
 */
import type { LinkSide } from '../../security/index.js'
import { frameMaxBytes } from '../../wire/index.js'

const finalBinary = 0x82
const maskFlag = 0x80
const maskBytes = 4
/** A length byte with one of these values announces a length of 2 or 8 bytes. */
const [twoBytes, eightBytes] = [126, 127]

/** @param message Less than 64 KiB. */
export function plainFrame(message: Uint8Array, sender: LinkSide): Buffer {
  const isShort = message.length < twoBytes
  const lengthEnd = isShort ? 2 : 4
  const start = sender === 'dialler' ? lengthEnd + maskBytes : lengthEnd
  const frame = Buffer.allocUnsafe(start + message.length)
  frame[0] = finalBinary
  frame[1] = (sender === 'dialler' ? maskFlag : 0) | (isShort ? message.length : twoBytes)
  if (!isShort) frame.writeUInt16BE(message.length, 2)
  for (let at = lengthEnd; at < start; at++) frame[at] = 0
  frame.set(message, start)
  return frame
}

/** Cuts a stream into messages, up to the first frame that is not plain or is too large. */
export class PlainFrames {
  readonly #isMasked: boolean
  readonly #take: (message: Buffer) => void
  /** The beginning of a head whose rest has not arrived. */
  #head: Buffer | undefined
  /** A message whose rest has not arrived. */
  #message: Buffer | undefined
  #filledBytes = 0

  constructor(sender: LinkSide, take: (message: Buffer) => void) {
    this.#isMasked = sender === 'dialler'
    this.#take = take
  }

  /** At another kind of frame, returns the stream from that frame on. The caller must then read the rest in another way. */
  add(chunk: Buffer): Buffer | undefined {
    const bytes = this.#head === undefined ? chunk : Buffer.concat([this.#head, chunk])
    this.#head = undefined
    let at = this.#message === undefined ? 0 : this.#fill(this.#message, bytes, 0)
    while (at < bytes.length) {
      const start = at + this.#headBytes(bytes[at + 1] ?? 0)
      if (start > bytes.length) break
      const sizeBytes = this.#plainSize(bytes, at, start)
      if (sizeBytes === undefined) return bytes.subarray(at)
      at = start + sizeBytes
      if (at <= bytes.length) this.#take(bytes.subarray(start, at))
      else this.#fill(Buffer.allocUnsafe(sizeBytes), bytes, start)
    }
    if (at < bytes.length) this.#head = bytes.subarray(at)
    return undefined
  }

  #headBytes(second: number): number {
    const length = second & ~maskFlag
    return 2 + (length === eightBytes ? 8 : length === twoBytes ? 2 : 0) + (second >= maskFlag ? maskBytes : 0)
  }

  /** The size of the message, given the head from `at` to `end`. Undefined unless the frame is plain and within the limit. */
  #plainSize(bytes: Buffer, at: number, end: number): number | undefined {
    const second = bytes[at + 1] as number
    if (bytes[at] !== finalBinary || second >= maskFlag !== this.#isMasked) return undefined
    if (this.#isMasked && bytes.readUInt32BE(end - maskBytes) !== 0) return undefined
    const length = second & ~maskFlag
    if (length < twoBytes) return length
    if (length === twoBytes) return bytes.readUInt16BE(at + 2)
    const sizeBytes = bytes.readUInt32BE(at + 2) * 2 ** 32 + bytes.readUInt32BE(at + 6)
    return sizeBytes <= frameMaxBytes ? sizeBytes : undefined
  }

  /** Returns the offset behind the bytes that belong to the message. */
  #fill(message: Buffer, bytes: Buffer, from: number): number {
    const copiedBytes = bytes.copy(message, this.#filledBytes, from)
    const isWhole = this.#filledBytes + copiedBytes === message.length
    this.#filledBytes = isWhole ? 0 : this.#filledBytes + copiedBytes
    this.#message = isWhole ? undefined : message
    if (isWhole) this.#take(message)
    return from + copiedBytes
  }
}

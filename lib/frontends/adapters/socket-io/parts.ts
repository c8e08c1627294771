/** Splits the socket.io adapter's messages into parts that fit the size limit of a pub/sub topic, and reassembles them. */

import { smallMessageBytesMax } from '../../../model/apps/topic.js'

export interface MessagePart {
  /** The sending server. */
  readonly from: string
  /** The number of the message among those of its sender. */
  readonly serial: number
  readonly index: number
  readonly count: number
  readonly data: Uint8Array
  /** The sender's package, if it has left the prefix at its default. */
  readonly app?: string
}

interface Incomplete {
  readonly serial: number
  readonly count: number
  readonly beganMs: number
  readonly pieces: Buffer[]
}

/** Leaves room for the other fields of a part. */
export const partBytes = smallMessageBytesMax - 256
/** The limit for all incomplete messages together, about 32 messages of 1 MiB. Beyond it, the oldest are dropped. */
export const partialBytesMax = 32 * 1024 * 1024
/** An incomplete message is dropped after this time, because its sender has probably died. */
export const partialAgeMsMax = 60_000

export function splitMessage(from: string, serial: number, bytes: Uint8Array): MessagePart[] {
  const count = Math.max(1, Math.ceil(bytes.length / partBytes))
  return Array.from({ length: count }, (_, index) => {
    return { from, serial, index, count, data: bytes.subarray(index * partBytes, (index + 1) * partBytes) }
  })
}

export function isPart(value: unknown): value is MessagePart {
  const { from, serial, index, count, data } = (value ?? {}) as Partial<MessagePart>
  return typeof from === 'string' && [serial, index, count].every(Number.isInteger) && ArrayBuffer.isView(data)
}

/** A topic keeps each sender's order, so a sender has at most one incomplete message. A missing part loses only its message. */
export class PartAssembler {
  /** By sender, oldest first. */
  readonly #incomplete = new Map<string, Incomplete>()
  #pieces = 0

  /** Every piece counts as a full part, so that many small pieces are bounded too. */
  get bufferedBytes(): number {
    return this.#pieces * smallMessageBytesMax
  }

  /** Returns the message that this part completes. */
  take({ from, serial, index, count, data }: MessagePart, nowMs: number): Buffer | undefined {
    if (index === 0) {
      this.#drop(from)
      this.#incomplete.set(from, { serial, count, beganMs: nowMs, pieces: [] })
    }
    const message = this.#incomplete.get(from)
    if (message?.serial !== serial || message.pieces.length !== index) return this.#drop(from)
    // A copy, because `data` may be a view of a whole page of the topic.
    message.pieces.push(Buffer.from(data))
    this.#pieces++
    if (message.pieces.length < message.count) return this.trim(nowMs)
    this.#drop(from)
    return message.count === 1 ? message.pieces[0] : Buffer.concat(message.pieces)
  }

  trim(nowMs: number): undefined {
    for (const [from, { beganMs }] of this.#incomplete) {
      if (this.bufferedBytes <= partialBytesMax && nowMs - beganMs < partialAgeMsMax) return
      this.#drop(from)
    }
  }

  #drop(from: string): undefined {
    this.#pieces -= this.#incomplete.get(from)?.pieces.length ?? 0
    this.#incomplete.delete(from)
  }
}

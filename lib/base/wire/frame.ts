/**
 * Splits messages into frames for a link (a connection between two peers), and reassembles them. Each frame names its channel, so
 * the messages of different channels can be interleaved.
 */
import { assert } from '../assert.js'
import { SkeinError } from '../errors.js'
import { channelOf, channels, type LinkChannel } from './channels.js'

/** Version in the header of frames sent before the two ends have agreed on one. */
export const unagreedVersion = 0
/** Bytes before the payload: version, channel, flags, zero, payload length (32 bits, big-endian). */
export const headerBytes = 8
/** The largest payload of one frame. Longer messages travel in several, so that none delays the others for long. */
export const framePayloadMaxBytes = 64 * 1024
/** The smallest payload of a non-final frame. Many tiny fragments would cost the receiver far more than their size. */
export const framePieceMinBytes = 16 * 1024
/** The largest frame; a transport refuses more before reading it. */
export const frameMaxBytes = headerBytes + framePayloadMaxBytes

const flagMore = 0b1

export interface LinkFrame {
  readonly version: number
  readonly channel: LinkChannel
  /** Whether the message continues in the next frame of this channel. */
  readonly more: boolean
  readonly payload: Uint8Array
}

/** The frames of one message, each with a payload of at most `payloadMaxBytes`, which is at least `framePieceMinBytes`. */
export function framesOf(
  version: number,
  channel: LinkChannel,
  message: Uint8Array,
  payloadMaxBytes = framePayloadMaxBytes,
): Uint8Array[] {
  assert(message.length <= channel.maxBytes, 'the sender checks the channel bound first')
  const frames: Uint8Array[] = []
  let start = 0
  do {
    const end = Math.min(start + payloadMaxBytes, message.length)
    const frame = Buffer.allocUnsafe(headerBytes + end - start)
    frame[0] = version
    frame[1] = channel.number
    frame[2] = end < message.length ? flagMore : 0
    frame[3] = 0
    frame.writeUInt32BE(end - start, 4)
    frame.set(message.subarray(start, end), headerBytes)
    frames.push(frame)
    start = end
  } while (start < message.length)
  return frames
}

/** Reads one frame; its payload is a view. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readFrame(bytes: Uint8Array): LinkFrame {
  if (bytes.length < headerBytes) throw badFrame('length', `${bytes.length} bytes are no frame`)
  const byte = (at: number): number => bytes[at] as number
  const channel = channelOf(byte(1))
  if (channel === undefined) throw badFrame('channel', `no channel ${byte(1)}`)
  const flags = byte(2)
  if ((flags & ~flagMore) !== 0 || byte(3) !== 0) throw badFrame('flags', `unknown flags ${flags}`)
  const sizeBytes = byte(4) * 2 ** 24 + ((byte(5) << 16) | (byte(6) << 8) | byte(7))
  if (sizeBytes !== bytes.length - headerBytes)
    throw badFrame('length', `${sizeBytes} claimed, ${bytes.length - headerBytes} there`)
  if (sizeBytes > framePayloadMaxBytes) throw badFrame('length', `${sizeBytes} is over ${framePayloadMaxBytes}`)
  return { version: byte(0), channel, more: flags === flagMore, payload: bytes.subarray(headerBytes) }
}

/** Reassembles the messages of one link. Holds at most one partial message per channel, within the channel's limit. */
export class FrameAssembler {
  readonly #parts = new Map<LinkChannel, { readonly frames: Uint8Array[]; sizeBytes: number }>()

  /**
   * Returns the complete message if this is its final frame. A message of the `rpc` channel may be a view of a shared buffer,
   * which the next one overwrites.
   * @param limitBytes the receiver's limit, if lower than the channel's
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE if the message is too large or a fragment is too small
   */
  add({ channel, more, payload }: LinkFrame, limitBytes = channel.maxBytes): Uint8Array | undefined {
    const maxBytes = Math.min(limitBytes, channel.maxBytes)
    const begun = this.#parts.get(channel)
    const sizeBytes = (begun?.sizeBytes ?? 0) + payload.length
    if (sizeBytes > maxBytes) throw badFrame('length', `a ${channel.name} message is over ${maxBytes} bytes`)
    if (more && payload.length < framePieceMinBytes) throw badFrame('length', `a piece of ${payload.length} bytes is too small`)
    if (begun === undefined && !more) return payload
    const part = begun ?? { frames: [], sizeBytes: 0 }
    part.frames.push(payload)
    part.sizeBytes = sizeBytes
    if (more) {
      this.#parts.set(channel, part)
      return undefined
    }
    this.#parts.delete(channel)
    return channel === channels.rpc ? joinInSharedBuffer(part.frames, sizeBytes) : Buffer.concat(part.frames, sizeBytes)
  }
}

/** The size of the shared reassembly buffer. It fits the largest message of a data transfer. */
const sharedBufferBytes = 3 * 1024 * 1024
let sharedBuffer: Buffer | undefined

function joinInSharedBuffer(parts: readonly Uint8Array[], sizeBytes: number): Uint8Array {
  if (sizeBytes > sharedBufferBytes) return Buffer.concat(parts, sizeBytes)
  sharedBuffer ??= Buffer.allocUnsafeSlow(sharedBufferBytes)
  let at = 0
  for (const part of parts) {
    sharedBuffer.set(part, at)
    at += part.length
  }
  return sharedBuffer.subarray(0, at)
}

export function badFrame(path: string, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `frame ${path}: ${message}`, { path: `frame.${path}` })
}

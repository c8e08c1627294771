/**
 * Prioritises the traffic on one connection between peers (a link), so that heartbeats do not wait behind large messages. Lossy
 * messages (Raft, SWIM and gossip) are dropped under congestion. Ordered messages (RPC) are queued, and paced by a congestion
 * window with marks that the receiver acknowledges.
 */
import { BoundedQueue } from '../../base/async/bounded-queue.js'
import { SkeinError } from '../../base/errors.js'
import { channels, type LinkChannel } from '../../base/wire/channels.js'
import { framePayloadMaxBytes, framePieceMinBytes, framesOf } from '../../base/wire/frame.js'
import { CongestionWindow } from './congestion-window.js'
import type { Connection } from './transport.js'

/** Queued frames go to the connection while it holds less than this, so that a raft frame never waits behind more. */
const connectionLowBytes = 256 * 1024
/** Lossy messages are dropped while the connection holds this much. */
const lossyMaxBytes = 8 * 1024 * 1024
/** Ordered messages are refused while this much is queued. */
const orderedMaxBytes = 32 * 1024 * 1024
/** Unsent replies to control messages. Each costs the peer a few bytes and costs us a few hundred bytes of memory. */
const responsesMax = 32
/** With this much queued, the other end is assumed not to read and the link is dropped. */
const overrunBytes = 2 * orderedMaxBytes
/** On a slow line ordered messages use small frames, because a heartbeat waits for at least one frame. */
const orderedFrameBytes = framePieceMinBytes
/** Streams pause while this much is queued. A larger queue would delay their next item on a slow line. */
const highWaterBytes = 32 * 1024

/** A FIFO queue of frames. Callers enforce the size limit. */
class Queue {
  readonly #frames = new BoundedQueue<Uint8Array>(Number.MAX_SAFE_INTEGER, 'refuse')
  bytes = 0

  push(frame: Uint8Array): void {
    this.#frames.push(frame)
    this.bytes += frame.length
  }

  shift(): Uint8Array | undefined {
    const frame = this.#frames.shift()
    this.bytes -= frame?.length ?? 0
    return frame
  }

  clear(): void {
    this.#frames.drain()
    this.bytes = 0
  }
}

export interface OutboxDeps {
  readonly connection: Connection
  /** The local monotonic time. */
  nowMs(): number
  /** Asks the other end to acknowledge everything sent so far: see `read`. */
  sendMark(number: number): void
  /** Called when too much is queued because the other end sends requests but does not read the responses. */
  overrun(): void
}

/**
 * A link's send queue. Lossy, control and session frames go out at once. Raft appends and then ordered messages follow as the
 * connection has capacity.
 */
export class LinkOutbox {
  readonly #connection: Connection
  readonly #overrun: () => void
  readonly #nowMs: () => number
  readonly #sendMark: (number: number) => void
  readonly #window = new CongestionWindow()
  readonly #appends = new Queue()
  readonly #ordered = new Queue()
  #capacityFreed: PromiseWithResolvers<void> | undefined
  /** Total bytes handed to the connection. */
  #writtenBytes = 0
  /** The end offsets, in `#writtenBytes`, of control replies that may still be buffered. */
  #responses: readonly number[] = []
  #closed = false
  /** Lossy messages dropped because the link was congested. */
  dropped = 0
  /** Set once by the handshake. */
  version = 0

  constructor({ connection, nowMs, sendMark, overrun }: OutboxDeps) {
    this.#connection = connection
    this.#nowMs = nowMs
    this.#sendMark = sendMark
    this.#overrun = overrun
  }

  /** Sends ahead of everything queued. False when it was dropped: congested, too large, or closed. */
  sendLossy(channel: LinkChannel, message: Uint8Array): boolean {
    if (this.#closed) return false
    if (message.length > channel.maxBytes || this.#connection.bufferedBytes >= lossyMaxBytes) {
      this.dropped++
      return false
    }
    this.sendAtOnce(channel, message)
    return true
  }

  /** Queues a Raft append ahead of ordered messages, in frames that heartbeats can overtake. Returns false if it was dropped. */
  sendAppend(message: Uint8Array): boolean {
    if (this.#closed) return false
    const { appends } = channels
    if (message.length > appends.maxBytes || this.#appends.bytes + this.#connection.bufferedBytes >= lossyMaxBytes) {
      this.dropped++
      return false
    }
    for (const frame of framesOf(this.version, appends, message)) this.#appends.push(frame)
    this.pump()
    return true
  }

  /** For the handshake: ahead of everything, never dropped. */
  sendAtOnce(channel: LinkChannel, message: Uint8Array): void {
    for (const frame of framesOf(this.version, channel, message)) this.#write(frame)
  }

  /** Replies to a control message ahead of all queues. Returns false if closed or if `responsesMax` replies are still buffered. */
  sendResponse(channel: LinkChannel, message: Uint8Array): boolean {
    const goneBytes = this.#writtenBytes - this.#connection.bufferedBytes
    this.#responses = this.#responses.filter((upToBytes) => upToBytes > goneBytes)
    if (this.#closed || this.#responses.length >= responsesMax) return false
    this.sendAtOnce(channel, message)
    this.#responses = [...this.#responses, this.#writtenBytes]
    return true
  }

  /**
   * Sends a small, urgent message ahead of all queues. The message must fit the channel's limit.
   * @param bound as in `sendOrdered`, applied to the connection's buffer.
   * @throws {SkeinError} ERR_SKEIN_BUSY
   */
  sendAhead(channel: LinkChannel, message: Uint8Array, bound: 'bounded' | 'always'): void {
    if (this.#closed) return
    const bufferedBytes = this.#connection.bufferedBytes
    if (bound === 'bounded' && bufferedBytes >= lossyMaxBytes) throw busy(bufferedBytes)
    this.sendAtOnce(channel, message)
    if (bufferedBytes > overrunBytes) this.#overrun()
  }

  /**
   * Queues in order.
   * @param bound `always` ignores the queue's bound, for messages without which calls could not end.
   * @throws {SkeinError} ERR_SKEIN_BUSY, ERR_SKEIN_TOO_LARGE
   */
  sendOrdered(channel: LinkChannel, message: Uint8Array, bound: 'bounded' | 'always'): void {
    if (this.#closed) return
    if (message.length > channel.maxBytes) {
      throw new SkeinError(
        'ERR_SKEIN_TOO_LARGE',
        `a ${channel.name} message of ${message.length} bytes is over ${channel.maxBytes}`,
        { what: `${channel.name} message`, size: message.length, limit: channel.maxBytes },
      )
    }
    if (bound === 'bounded' && this.#ordered.bytes >= orderedMaxBytes) throw busy(this.#ordered.bytes)
    if (message.length < orderedFrameBytes) this.#connection.cork?.()
    const frameBytes = this.#window.isFast ? framePayloadMaxBytes : orderedFrameBytes
    for (const frame of framesOf(this.version, channel, message, frameBytes)) this.#ordered.push(frame)
    this.pump()
    if (this.#ordered.bytes > overrunBytes) this.#overrun()
  }

  /** Little is queued, or the link is down. */
  get hasCapacity(): boolean {
    return this.#closed || this.#ordered.bytes < highWaterBytes
  }

  /** Resolves when there is capacity. All waiters wake together, so each must check `hasCapacity` again. */
  awaitCapacity(): Promise<void> {
    if (this.hasCapacity) return Promise.resolve()
    this.#capacityFreed ??= Promise.withResolvers<void>()
    return this.#capacityFreed.promise
  }

  /** Writes queued frames while the connection's buffer has space. Called whenever that buffer drains. */
  pump(): void {
    // Before a large transfer, send a mark that measures the base round-trip time, if one is due.
    if (this.#ordered.bytes > orderedFrameBytes) {
      const probe = this.#window.begins(this.#nowMs())
      if (probe !== undefined) this.#sendMark(probe)
    }
    while (this.#connection.bufferedBytes < connectionLowBytes) {
      const append = this.#appends.shift()
      const frame = append ?? (this.#window.hasCapacity ? this.#ordered.shift() : undefined)
      if (frame === undefined) break
      this.#write(frame)
      const mark = append === undefined ? this.#window.sent(frame.length, this.#nowMs()) : undefined
      if (mark !== undefined) this.#sendMark(mark)
    }
    if (this.#ordered.bytes < highWaterBytes) this.#release()
  }

  /** The other end has read everything before this mark. */
  read(mark: number): void {
    this.#window.read(mark, this.#nowMs())
    this.pump()
  }

  close(): void {
    this.#closed = true
    this.#appends.clear()
    this.#ordered.clear()
    this.#release()
  }

  #write(frame: Uint8Array): void {
    this.#writtenBytes += frame.length
    this.#connection.send(frame)
  }

  #release(): void {
    this.#capacityFreed?.resolve()
    this.#capacityFreed = undefined
  }
}

function busy(waitingBytes: number): SkeinError {
  return new SkeinError('ERR_SKEIN_BUSY', `${waitingBytes} bytes wait to be sent on this link`, { limit: 'link queue' })
}

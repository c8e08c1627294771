/**
 * Sends the Raft core's messages through the transport, batched into frames. Appends that no commit is waiting for are delayed
 * ("held") briefly to save frames and syncs. These are empty appends, and those to a straggler: a follower without which a quorum
 * is already committing.
 */
import type { Clock } from '../../../base/clock.js'
import { dismissPromise, warnOfFailure } from '../../../base/user-code.js'
import type { RaftLane } from '../../../base/wire/channels.js'
import type { Message, RaftId } from '../../core/index.js'
import { coalesce } from './coalesce.js'
import { encodeFrame, frameHead, messageSizeBytes } from './raft-codec.js'

/** Carries frames between peers. It may lose or reorder them, but must not alter them. */
export interface RaftTransport {
  /**
   * Queues one frame of messages for a peer. Returns false if that was not possible. Never blocks or throws.
   * @param lane Frames on `appends` can be large and keep their order. Frames on `raft`, such as heartbeats, should overtake
   * them.
   */
  send(to: RaftId, frame: Uint8Array, lane: RaftLane): boolean
  /**
   * Sends one snapshot piece of about 512 KiB and resolves with the result of the peer's `receiveSnapshotPiece`. Rejects on
   * failure or abort. Two pieces are in flight at once, and a piece's buffer is reused after the response. Use a separate
   * connection, or frames will queue behind the pieces.
   */
  sendSnapshotPiece(to: RaftId, piece: Uint8Array, signal: AbortSignal): Promise<Uint8Array>
}

export interface OutboxOptions {
  readonly clusterId: string
  readonly transport: RaftTransport
  readonly clock: Clock
}

export interface OutboxHooks {
  /** A frame could not even be queued. */
  unreachable(to: RaftId): void
  /** Schedules a flush, because held messages are due. */
  wake(): void
  /** Whether a quorum is committing without this peer. */
  isStraggler(to: RaftId): boolean
}

/** A new frame starts beyond this size. Links split frames over 64 KiB, which costs the receiver an extra copy. */
const frameFullBytes = 56 * 1024
/**
 * How long an empty append waits for other messages. It usually carries only a commit index, which the next append repeats.
 * Without the delay, each write of a single client would cost every follower two frames and two responses.
 */
const holdMs = 3
/**
 * How long a straggler's appends are gathered into one frame and one sync. A shorter time saves little with a single client. A
 * longer time delays a commit more when a member of the quorum stalls.
 */
const stragglerHoldMs = 20
/** This many entries are worth a frame and a sync. Under heavy load nothing is held, so any follower can cover another's pause. */
const flushAtEntries = 16

/** The messages that wait for one peer. */
interface Waiting {
  readonly messages: Message[]
  entries: number
  /** Undefined until the messages are held. */
  cancelHold: (() => void) | undefined
  isDue: boolean
}

/** Gathers messages by peer, and sends what gathered as one frame per peer and flush. Snapshots have a path of their own. */
export class RaftOutbox {
  readonly #transport: RaftTransport
  readonly #hooks: OutboxHooks
  readonly #clock: Clock
  readonly #head: Uint8Array
  readonly #waiting = new Map<RaftId, Waiting>()
  framesSent = 0
  messagesSent = 0
  framesRefused = 0

  constructor({ clusterId, transport, clock }: OutboxOptions, hooks: OutboxHooks) {
    this.#transport = transport
    this.#clock = clock
    this.#head = frameHead(clusterId)
    this.#hooks = hooks
  }

  push(message: Message): void {
    const waiting = this.#waiting.get(message.to) ?? { messages: [], entries: 0, cancelHold: undefined, isDue: false }
    waiting.messages.push(message)
    waiting.entries += message.entries.length
    waiting.isDue ||= waiting.entries >= flushAtEntries
    this.#waiting.set(message.to, waiting)
  }

  /** Sends the queued messages, but holds appends that no commit needs for a moment. */
  flush(): void {
    if (this.#waiting.size === 0) return
    for (const [to, waiting] of this.#waiting) {
      const isStraggler = this.#hooks.isStraggler(to)
      if (!waiting.isDue && waiting.messages.every(isStraggler ? isAppend : isEmptyAppend)) {
        this.#hold(waiting, isStraggler ? stragglerHoldMs : holdMs)
        continue
      }
      waiting.cancelHold?.()
      this.#waiting.delete(to)
      this.#sendAll(to, coalesce(waiting.messages))
    }
  }

  /**
   * A leader's final message may announce that its own removal was committed, and no other peer would resend it.
   * @param last Whether queued messages are sent or dropped.
   */
  close(last: 'sent' | 'dropped'): void {
    for (const waiting of this.#waiting.values()) {
      waiting.cancelHold?.()
      waiting.isDue = true
    }
    if (last === 'sent') this.flush()
    this.#waiting.clear()
  }

  #hold(waiting: Waiting, forMs: number): void {
    waiting.cancelHold ??= this.#clock.after(forMs, () => {
      waiting.isDue = true
      this.#hooks.wake()
    })
  }

  #sendAll(to: RaftId, messages: readonly Message[]): void {
    const first = messages[0] as Message
    if (messages.length === 1) {
      this.#send(to, messages, isAppend(first) ? 'appends' : 'raft')
      return
    }
    for (const frame of splitIntoFrames(messages.filter((message) => !isAppend(message)))) this.#send(to, frame, 'raft')
    for (const frame of splitIntoFrames(messages.filter(isAppend))) this.#send(to, frame, 'appends')
  }

  #send(to: RaftId, messages: readonly Message[], lane: RaftLane): void {
    const isQueued = this.#transport.send(to, encodeFrame(this.#head, messages), lane)
    // An app's `send` may wrongly be async. Turn its rejection into a warning.
    dismissPromise(isQueued, sendRejected)
    if (isQueued) {
      this.framesSent++
      this.messagesSent += messages.length
      return
    }
    this.framesRefused++
    this.#hooks.unreachable(to)
  }
}

function sendRejected(error: unknown): void {
  warnOfFailure('transport.send', error)
}

function isAppend({ type }: Message): boolean {
  return type === 'MsgApp'
}

/** No reply to a client waits for an empty append. A read that needs its commit index gets a response, which ends the hold. */
function isEmptyAppend(message: Message): boolean {
  return isAppend(message) && message.entries.length === 0
}

/** Splits messages, in order, into frames of about `frameFullBytes` at most. */
function* splitIntoFrames(messages: readonly Message[]): Iterable<readonly Message[]> {
  let frame: Message[] = []
  let sizeBytes = 0
  for (const message of messages) {
    const more = messageSizeBytes(message)
    if (frame.length > 0 && sizeBytes + more > frameFullBytes) {
      yield frame
      frame = []
      sizeBytes = 0
    }
    frame.push(message)
    sizeBytes += more
  }
  if (frame.length > 0) yield frame
}

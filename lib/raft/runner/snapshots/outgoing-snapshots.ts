/**
 * The leader's side of a Raft snapshot transfer, for followers whose missing entries have been compacted. Each attempt offers the
 * file, and continues from the offset that the receiver requests. A "setback" is a request that failed or was rejected.
 */
import createDebug from 'debug'
import { assert } from '../../../base/assert.js'
import { abortable } from '../../../base/async/abort.js'
import { backoffMs } from '../../../base/backoff.js'
import type { Clock } from '../../../base/clock.js'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import type { Random } from '../../../base/random.js'
import type { ConfState, Message, RaftId, Snapshot } from '../../core/index.js'
import type { RaftDisk, SnapshotDigest, SnapshotId, SnapshotReader } from '../../wal/index.js'
import { allocatePiece, decodeResponse, encodeOffer, pieceBytes, pieceOf, sealPiece } from './piece-codec.js'
import { PieceSender, type SenderStep } from './piece-protocol.js'

const debug = createDebug('skein:raft')
/** Pieces in flight. With two, one travels while the receiver writes the other. */
const window = 2
/** Consecutive setbacks before failure is reported to the core, which then retries, possibly with a newer snapshot. */
const setbacksMax = 8
const retryBackoff = { firstMs: 100, maxMs: 5000 }
/** A piece counts as lost if it is not answered within this time. */
const responseTimeoutMs = 30_000

export interface OutgoingParts {
  readonly disk: RaftDisk
  readonly clock: Clock
  readonly random: Random
  readonly bytesPerSecond: number
  /** The core's message as a frame. */
  frame(message: Message): Uint8Array
  /** Sends one piece, separately from the Raft messages, and resolves with the peer's response. */
  carry(to: RaftId, piece: Uint8Array, signal: AbortSignal): Promise<Uint8Array>
  /** The peer's match index; undefined if the peer is not a member or has been unresponsive for too long. */
  matchOf(to: RaftId): number | undefined
  /** Sending ended; `error` only when it failed. */
  sent(to: RaftId, error: string | undefined): void
  /** Reports the first failure since the peer last received a snapshot. */
  warn(to: RaftId, reason: string): void
  /** This peer's file is damaged: another snapshot must take its place. */
  damaged(id: SnapshotId): void
}

/** Progress of a snapshot transfer, for status output. */
export interface SnapshotTransfer {
  /** The other end. */
  readonly peer: RaftId
  /** `out` if this peer sends. */
  readonly direction: 'out' | 'in'
  /** The last entry that the snapshot replaces. */
  readonly index: number
  /** The size of the whole file. */
  readonly sizeBytes: number
  /** How much of it has arrived. */
  readonly doneBytes: number
}

interface Sending {
  readonly snapshot: Snapshot
  readonly abort: AbortController
  digest: SnapshotDigest | undefined
  /** The protocol's state machine, which chooses the next request and counts setbacks. */
  pieces: PieceSender | undefined
  /** Why the last request failed or was rejected. */
  setback?: string
}

/** Sends snapshot files in pieces, at a limited rate and one at a time per peer. */
export class OutgoingSnapshots {
  readonly #parts: OutgoingParts
  readonly #sending = new Map<RaftId, Sending>()
  /** By peer, the index of a delivered snapshot that is still being installed. Installing may outlast the transfer. */
  readonly #arrived = new Map<RaftId, number>()
  /** Consecutive failures by peer. Used for backoff, because the core would retry immediately. */
  readonly #failures = new Map<RaftId, number>()
  readonly #warnedOf = new Set<RaftId>()
  /** When the rate limit, shared by all peers, allows the next piece. */
  #nextSendAtMs = 0
  sent = 0
  damaged = 0

  constructor(parts: OutgoingParts) {
    this.#parts = parts
  }

  /** Index of the oldest snapshot being sent or installed, if any. Its receiver will need the entries after it. */
  get oldestIndex(): number | undefined {
    if (this.#sending.size + this.#arrived.size === 0) return undefined
    const indexes = [...this.#sending.values()].map(({ snapshot }) => snapshot.index)
    for (const [to, index] of this.#arrived) {
      const match = this.#parts.matchOf(to)
      if (match === undefined || match >= index) this.#arrived.delete(to)
      else indexes.push(index)
    }
    return indexes.length === 0 ? undefined : Math.min(...indexes)
  }

  get transfers(): readonly SnapshotTransfer[] {
    return [...this.#sending].map(([peer, { snapshot, digest, pieces }]) => ({
      peer,
      direction: 'out',
      index: snapshot.index,
      sizeBytes: digest?.sizeBytes ?? 0,
      doneBytes: pieces?.doneBytes ?? 0,
    }))
  }

  /** Starts a transfer, aborting any earlier transfer to the same peer. */
  send(message: Message & { readonly snapshot: Snapshot }): void {
    const { to, snapshot } = message
    this.#sending.get(to)?.abort.abort()
    const sending: Sending = { snapshot, abort: new AbortController(), digest: undefined, pieces: undefined }
    this.#sending.set(to, sending)
    this.#transfer(message, sending).then(
      () => this.#ended(to, sending, undefined),
      (error: unknown) => this.#failed(to, sending, error),
    )
  }

  /** Aborts transfers to peers that are no longer members. */
  keepTo(conf: ConfState): void {
    for (const [to, { abort }] of this.#sending) if (!isMember(conf, to)) abort.abort()
  }

  /** Aborts all transfers when this peer steps down or stops. */
  end(): void {
    for (const { abort } of this.#sending.values()) abort.abort()
    this.#sending.clear()
    this.#arrived.clear()
    this.#failures.clear()
    this.#warnedOf.clear()
  }

  async #transfer(message: Message, sending: Sending): Promise<void> {
    const { disk, frame } = this.#parts
    const reader = await disk.openSnapshot(sending.snapshot)
    try {
      const digest = await reader.digest()
      const pieces = new PieceSender({ sizeBytes: digest.sizeBytes, pieceBytes, window })
      sending.digest = digest
      sending.pieces = pieces
      const offer = encodeOffer(digest, frame(message))
      while (!pieces.isDone) {
        await this.#round({ to: message.to, sending, pieces, digest, offer, reader })
        if (pieces.setbacks >= setbacksMax) throw this.#gaveUpError(message.to, sending)
        if (!pieces.isDone)
          await this.#pause(backoffMs(pieces.setbacks - 1, retryBackoff, this.#parts.random), sending.abort.signal)
      }
    } finally {
      await reader.close()
    }
  }

  /** Runs one attempt, from the offer to completion or a setback. Throws only errors that a retry cannot fix. */
  async #round({ to, sending, pieces, digest, offer, reader }: Round): Promise<void> {
    const { signal: abortSignal } = sending.abort
    const broken = new AbortController()
    const signal = AbortSignal.any([abortSignal, broken.signal])
    const underWay = new Set<Promise<void>>()
    let isOver = false
    /** Reuse the buffers of answered pieces to avoid garbage collection pauses. */
    const free: Buffer[] = []
    const noteSetback = (reason: string): void => {
      debug('a piece to %d failed: %s', to, reason)
      sending.setback = reason
    }
    const sendRequest = async (step: SenderStep, request: Buffer): Promise<void> => {
      const cancel = this.#parts.clock.after(responseTimeoutMs, () =>
        broken.abort(new Error(`no response within ${responseTimeoutMs} ms`)),
      )
      try {
        const response = decodeResponse(await abortable(this.#parts.carry(to, request, signal), signal, 'snapshot'))
        if (response.type === 'refused') noteSetback(response.message)
        pieces.onResponse(step.round, response)
        if (step.type === 'piece') free.push(request)
        isOver ||= response.type === 'refused'
      } catch (error) {
        if (!isOver) noteSetback(messageOf(signal.aborted ? signal.reason : error))
        pieces.broken(step.round)
        isOver = true
      } finally {
        cancel()
      }
    }
    try {
      while (!isOver && !pieces.isDone && pieces.setbacks < setbacksMax) {
        abortSignal.throwIfAborted()
        const step = pieces.next()
        if (step === undefined) {
          assert(underWay.size > 0, 'a sender with nothing to do waits for an answer')
          await Promise.race(underWay)
          continue
        }
        if (step.type === 'piece') await this.#throttle(step.sizeBytes, abortSignal)
        const request = step.type === 'offer' ? offer : await readPiece(step, free.pop(), digest, reader)
        const pending: Promise<void> = sendRequest(step, request).finally(() => underWay.delete(pending))
        underWay.add(pending)
      }
    } finally {
      broken.abort()
    }
    abortSignal.throwIfAborted()
  }

  /** Waits until the rate limit allows sending `sizeBytes`. */
  async #throttle(sizeBytes: number, signal: AbortSignal): Promise<void> {
    const nowMs = this.#parts.clock.now()
    const dueMs = Math.max(this.#nextSendAtMs, nowMs)
    this.#nextSendAtMs = dueMs + (sizeBytes / this.#parts.bytesPerSecond) * 1000
    if (dueMs > nowMs) await this.#pause(dueMs - nowMs, signal)
  }

  async #pause(delayMs: number, signal: AbortSignal): Promise<void> {
    const over = Promise.withResolvers<void>()
    const cancel = this.#parts.clock.after(delayMs, over.resolve)
    const aborted = (): void => over.reject(signal.reason)
    signal.addEventListener('abort', aborted, { once: true })
    try {
      signal.throwIfAborted()
      await over.promise
    } finally {
      cancel()
      signal.removeEventListener('abort', aborted)
    }
  }

  /** Reports the failure after a backoff. Otherwise the core would retry in a tight loop. */
  #failed(to: RaftId, sending: Sending, error: unknown): void {
    if (this.#sending.get(to) !== sending) return
    const isDamaged = isSkeinError(error, 'ERR_SKEIN_CORRUPT')
    if (isDamaged) {
      this.damaged++
      this.#parts.damaged(sending.snapshot)
    }
    const failures = this.#failures.get(to) ?? 0
    this.#failures.set(to, failures + 1)
    // A new snapshot replaces a file that is damaged or was pruned, so that needs attention only if it happens again.
    if (!sending.abort.signal.aborted && !(isDamaged && failures === 0) && !this.#warnedOf.has(to)) {
      this.#warnedOf.add(to)
      this.#parts.warn(to, messageOf(error))
    }
    const delayMs = backoffMs(failures, retryBackoff, this.#parts.random)
    const notify = (): void => this.#ended(to, sending, messageOf(error))
    this.#pause(delayMs, sending.abort.signal).then(notify, notify)
  }

  #ended(to: RaftId, sending: Sending, error: string | undefined): void {
    if (this.#sending.get(to) !== sending) return
    this.#sending.delete(to)
    if (error === undefined) {
      this.sent++
      this.#arrived.set(to, sending.snapshot.index)
      this.#failures.delete(to)
      this.#warnedOf.delete(to)
    }
    this.#parts.sent(to, error)
  }

  #gaveUpError(to: RaftId, { snapshot: { index }, setback }: Sending): SkeinError {
    const message = `the snapshot at ${index} did not get through to raft id ${to} in ${setbacksMax} attempts${setback ? `: ${setback}` : ''}`
    return new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address: String(to) })
  }
}

interface Round {
  readonly to: RaftId
  readonly sending: Sending
  readonly pieces: PieceSender
  readonly digest: SnapshotDigest
  readonly offer: Buffer
  readonly reader: SnapshotReader
}

async function readPiece(
  { offset, sizeBytes }: Extract<SenderStep, { readonly type: 'piece' }>,
  used: Buffer | undefined,
  digest: SnapshotDigest,
  reader: SnapshotReader,
): Promise<Buffer> {
  const request = used !== undefined && pieceOf(used).length === sizeBytes ? used : allocatePiece(sizeBytes)
  await reader.into(pieceOf(request), offset)
  return sealPiece(request, digest, offset)
}

/** Whether the snapshot predates the receiver's membership. The receiver would ignore it, so a newer one is needed. */
export function isTooOldFor({ to, snapshot }: Message): boolean {
  return snapshot !== null && !isMember(snapshot.confState, to)
}

function isMember({ voters, votersOutgoing, learners }: ConfState, id: RaftId): boolean {
  return [voters, votersOutgoing, learners].some((members) => members.includes(id))
}

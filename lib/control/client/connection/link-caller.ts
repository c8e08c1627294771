/**
 * Retries and failover for control API calls and streams over a link, which is an authenticated connection to a peer. A write
 * that may have been applied without a response fails with ERR_SKEIN_OUTCOME_UNKNOWN.
 */

import { AbortControllerPool } from '../../../base/async/cancellers.js'
import { backoffMs } from '../../../base/backoff.js'
import type { Clock } from '../../../base/clock.js'
import { abortedError, isSkeinError, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { Random } from '../../../base/random.js'
import { isDisconnect, retry, retryClassOf } from '../../../base/retry.js'
import type { Link } from '../../../overlay/transport/index.js'
import { wireNameOf } from '../../../protocol/contract/authorize.js'
import type { CallHead, StreamHead } from '../../../protocol/contract/call.js'
import { busyPauseMs } from '../../../protocol/contract/call.js'
import {
  type ControlCaller,
  type MethodParams,
  type MethodResult,
  type StreamMethod,
  traitsOf,
  type UnaryMethod,
  unknownOutcome,
} from '../../../protocol/contract/control.js'
import type { StreamCursor } from '../../../protocol/contract/define.js'
import { callEnvelope, channelOf, streamEnvelope } from '../../../protocol/contract/envelope.js'
import { WriteOrder } from './write-order.js'

/** New calls no longer use a link: because its manager has failed, or because the leader responds faster. */
export interface LinkSwitch {
  readonly from: Link
  readonly reason: 'failure' | 'speed'
}

/** Chooses the manager that receives calls. */
export interface LinkSelector {
  /**
   * Returns a live link to a manager, replacing a lost link if necessary.
   * @throws ERR_SKEIN_UNREACHABLE and the handshake's rejections
   */
  link(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link>
  /** If the manager at `than` knows no leader, switches to a manager that does. True if it switched. Never rejects. */
  better(than: Link): Promise<boolean>
  /** Reports how long a successful call took. */
  onResponse?(link: Link, tookMs: number): void
  /** Reports that a lease was renewed over this link. */
  onRenewal?(link: Link): void
  /** Returns an unsubscribe function. */
  onMove?(observer: (move: LinkSwitch) => void): () => void
}

export interface LinkCallerDeps {
  readonly clock: Clock
  readonly random: Random
  readonly choice: LinkSelector
  /** True for a client outside the cluster. If its call is forbidden to a worker, the peer that relayed it is that worker. */
  readonly isClient?: boolean
  /** Aborts when the links shut down. Retries then stop, so that no timer keeps the process alive. */
  readonly stopping: AbortSignal
}

/** How often a pending call checks for a better manager. Most elections end within one or two intervals. */
const checkIntervalMs = 1_000
/** ERR_SKEIN_NO_QUORUM is retried for this long, because the manager may be unaware of an election in progress. */
const noQuorumMs = 3_000

/**
 * Sends calls to a manager over a link. If the link is lost or the manager is cut off from the leader, the call is retried on
 * another manager with the same request id.
 */
export class LinkCaller implements ControlCaller {
  readonly #deps: LinkCallerDeps
  readonly #cancellers = new AbortControllerPool()
  readonly #order: WriteOrder

  constructor(deps: LinkCallerDeps) {
    this.#deps = deps
    this.#order = new WriteOrder(deps.clock)
    deps.choice.onMove?.(({ reason }) => reason === 'speed' && this.#order.moved())
  }

  get stopping(): AbortSignal {
    return this.#deps.stopping
  }

  async call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const { clock, random, stopping, choice } = this.#deps
    const beginMs = clock.now()
    const endMs = beginMs + head.deadlineMs
    const writes = traitsOf(method).effect === 'write'
    let lostAttemptError: unknown
    let link: Link | undefined
    const attempt = async (): Promise<MethodResult<M>> => {
      link = undefined
      // An abort also ends each pause at once, so further attempts would block the event loop until the deadline.
      if (head.signal?.aborted) throw abortedError(method, `${method} was aborted by its caller`)
      const leftMs = Math.max(1, endMs - clock.now())
      link = await choice.link(leftMs, head.signal)
      const envelope = callEnvelope(params, { ...head, deadlineMs: leftMs }, 'direct')
      // Wait slightly longer than the manager does, so that the caller gets the manager's error instead of a bare timeout.
      const o = { deadlineMs: leftMs + 500, ...(head.signal && { signal: head.signal }) }
      const chosen = link
      const sendRequest = (): Promise<unknown> => this.#sendRequest(chosen, method, envelope, o)
      return (await (writes ? this.#order.send(sendRequest) : sendRequest())) as MethodResult<M>
    }
    return await retry(attempt, async (error, retries) => {
      const misleading = this.#wasRelayedByWorker(error) ? link : undefined
      // The peer was demoted after it was dialled. Close the link so that the retry goes to a manager.
      misleading?.close('the peer is no longer a manager')
      const mayRetry =
        misleading !== undefined ||
        isDisconnect(error) ||
        awaitsCertificateRenewal(error) ||
        (link && (await this.#mayFindLeader(link, error, beginMs, head)))
      if (!mayRetry) {
        if (isSkeinError(error, 'ERR_SKEIN_BUSY')) await pause(clock, busyPauseMs)
        if (!writes) throw error
        // A manager that did not respond may still have applied the write.
        if (link !== undefined && isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) throw unknownOutcome(method, head.requestId, error)
        // An earlier attempt whose link was lost may have been applied too, whatever stopped this attempt.
        throw lostAttemptError !== undefined && ((link === undefined && !head.signal?.aborted) || isInconclusive(error))
          ? unknownOutcome(method, head.requestId, lostAttemptError)
          : error
      }
      if (link !== undefined && isDisconnect(error)) lostAttemptError = error
      // The leader cannot recognise a repeat of an `isSentOnce` method, so a retry could apply it twice.
      if (lostAttemptError !== undefined && 'isSentOnce' in traitsOf(method))
        throw unknownOutcome(method, head.requestId, lostAttemptError)
      // A manager whose stop waits for a hung disk keeps its links open.
      if (link?.isUp && isSkeinError(error, 'ERR_SKEIN_STOPPED')) void choice.better(link)
      const waitMs = backoffMs(retries, { firstMs: 50, maxMs: 500 }, random)
      const isLast = stopping.aborted || clock.now() + waitMs >= endMs
      if (isLast)
        throw writes && lostAttemptError !== undefined ? unknownOutcome(method, head.requestId, lostAttemptError) : error
      await pause(clock, waitMs, head.signal)
    })
  }

  #wasRelayedByWorker(error: unknown): boolean {
    return this.#deps.isClient === true && isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && error.detail.role === 'worker'
  }

  /**
   * Calls the manager, but abandons the call if a better manager is found. A manager without a leader could use up the deadline.
   * @throws {SkeinError} ERR_SKEIN_LINK_LOST (abandoned, outcome unknown) and the errors of `Link.call`
   */
  async #sendRequest(
    link: Link,
    method: UnaryMethod,
    envelope: object,
    o: { deadlineMs: number; signal?: AbortSignal },
  ): Promise<unknown> {
    const { clock, choice } = this.#deps
    const elsewhere = this.#cancellers.lend(o.signal)
    const cancel = clock.every(checkIntervalMs, () => {
      void choice.better(link).then((isFound) => isFound && elsewhere.abort())
    })
    try {
      const options = { deadlineMs: o.deadlineMs, signal: elsewhere.signal, channel: channelOf(method) }
      const sentMs = clock.now()
      const response = await link.call(wireNameOf(method), envelope, options)
      choice.onResponse?.(link, clock.now() - sentMs)
      if (traitsOf(method).lane === 'upkeep') choice.onRenewal?.(link)
      return response
    } catch (error) {
      if (!elsewhere.signal.aborted || o.signal?.aborted) throw error
      const { node } = link.identity
      throw new SkeinError('ERR_SKEIN_LINK_LOST', `manager ${node} knows no leader; another one does`, { node }, { cause: error })
    } finally {
      cancel()
      elsewhere.release()
    }
  }

  /** Whether to retry a call that was refused for lack of a leader. Nothing was written, so a retry is safe. */
  async #mayFindLeader(link: Link, rejection: unknown, beginMs: number, head: CallHead): Promise<boolean> {
    if (!isSkeinError(rejection, 'ERR_SKEIN_NO_QUORUM')) return false
    const { clock } = this.#deps
    const isFound = await this.#hasBetter(link, beginMs + head.deadlineMs - clock.now(), head.signal)
    return isFound || clock.now() < beginMs + noQuorumMs
  }

  /** Searches for a better manager until `withinMs` has passed or the signal aborts. */
  async #hasBetter(link: Link, withinMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock, choice } = this.#deps
    const over = new AbortController()
    const end = signal === undefined ? over.signal : AbortSignal.any([signal, over.signal])
    const isFound = await Promise.race([choice.better(link), pause(clock, withinMs, end).then(() => false)])
    over.abort()
    return isFound
  }

  async *stream<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head: StreamHead = {},
  ): AsyncGenerator<MethodResult<M>> {
    // A cursor tracks the reader's position, so that a broken stream can resume on another manager. Not every method has one.
    const cursor = traitsOf(method).cursor?.(params)
    const isResumable = cursor !== undefined
    for (let attempt = 0; ; attempt++) {
      if (signal?.aborted) return
      let link: Link | undefined
      try {
        link = await this.#deps.choice.link(10_000, signal)
        const envelope = streamEnvelope(cursor?.request() ?? params, head, 'direct')
        for await (const item of this.#read(link, method, envelope, signal, cursor)) {
          attempt = 0
          if (cursor?.isNew(item) ?? true) yield item as MethodResult<M>
        }
        return
      } catch (error) {
        if (signal?.aborted || (isResumable && this.#deps.stopping.aborted)) return
        if (
          !isResumable ||
          !(isDisconnect(error) || awaitsCertificateRenewal(error) || isSkeinError(error, 'ERR_SKEIN_NOT_LEADER'))
        )
          throw error
        // If the stream ended but the link is up, the manager has lost the leader and its data may be stale.
        if (link?.isUp) await this.#hasBetter(link, 10_000, signal)
        await pause(this.#deps.clock, backoffMs(attempt, { firstMs: 50, maxMs: 2_000 }, this.#deps.random), signal)
      }
    }
  }

  /**
   * Reads a stream from one manager. A stream that can be resumed is broken off when the calls leave that manager.
   * @throws {SkeinError} ERR_SKEIN_LINK_LOST (broken off) and the errors of `Link.stream`
   */
  async *#read(
    link: Link,
    method: StreamMethod,
    envelope: object,
    signal: AbortSignal | undefined,
    cursor: Pick<StreamCursor<unknown, unknown>, 'isExact'> | undefined,
  ): AsyncGenerator<unknown> {
    // The reader of an `isReopened` stream opens it again by itself. Any other stream without a cursor must stay on its link.
    if (cursor === undefined && !('isReopened' in traitsOf(method)))
      return yield* link.stream(wireNameOf(method), envelope, { ...(signal && { signal }) })
    const elsewhere = new AbortController()
    let reason: LinkSwitch['reason'] | undefined
    const moveIfDue = (): void => {
      // A switch for speed must not skip items, so it waits until the stream has an exact position to resume from.
      if (reason === 'failure' || (reason === 'speed' && (cursor === undefined || cursor.isExact?.()))) elsewhere.abort()
    }
    const unobserve = this.#deps.choice.onMove?.((move) => {
      if (move.from !== link) return
      reason = move.reason
      moveIfDue()
    })
    try {
      const either = signal === undefined ? elsewhere.signal : AbortSignal.any([signal, elsewhere.signal])
      for await (const item of link.stream(wireNameOf(method), envelope, { signal: either })) {
        yield item
        moveIfDue()
      }
    } catch (error) {
      if (!elsewhere.signal.aborted) throw error
      const { node } = link.identity
      throw new SkeinError(
        'ERR_SKEIN_LINK_LOST',
        `the calls have moved from manager ${node} to another`,
        { node },
        { cause: error },
      )
    } finally {
      unobserve?.()
    }
  }
}

/** This peer's calls are forbidden until it has renewed its certificate, which it is about to do. */
function awaitsCertificateRenewal(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && ['returning', 'demoted'].includes(error.detail.role)
}

/** True if this error leaves open whether an earlier attempt, whose response was lost, was applied. */
export function isInconclusive(error: unknown): boolean {
  return isDisconnect(error) || awaitsCertificateRenewal(error) || retryClassOf(error) === 'refused'
}

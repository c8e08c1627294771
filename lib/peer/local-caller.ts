import { SharedIntervals } from '../base/async/shared-intervals.js'
import type { Clock } from '../base/clock.js'
import { isSkeinError } from '../base/errors.js'
import { pause } from '../base/pause.js'
import { isInconclusive } from '../control/client/connection/link-caller.js'
import type { CallHead, StreamHead } from '../protocol/contract/call.js'
import {
  type ControlCaller,
  type MethodParams,
  type MethodResult,
  type StreamMethod,
  traitsOf,
  type UnaryMethod,
  unknownOutcome,
} from '../protocol/contract/control.js'
import type { StreamCursor } from '../protocol/contract/define.js'

/** How often a watch checks whether it should switch between the local manager and a remote manager. */
const checkIntervalMs = 1_000
const retryMs = 50

type Open = (source: ControlCaller, signal: AbortSignal | undefined) => AsyncIterable<unknown>
/** Tracks a stream's position, so that it can be reopened elsewhere without repeating items. */
type AnyCursor = StreamCursor<unknown, unknown>

/** This peer as a manager. */
export interface OwnManager {
  readonly control: ControlCaller
  /** This manager has had no leader for a while, but reaches managers that may know one. */
  readonly isCutOff: boolean
}

export interface OwnCallerDeps {
  readonly clock: Clock
  /** The local manager, if this peer currently runs one. */
  manager(): OwnManager | undefined
  /** Sends calls to any manager over a link. */
  readonly relay: ControlCaller
  /** Aborts when the peer stops. */
  readonly stopping: AbortSignal
}

/** Makes calls on behalf of the node, even on a manager. A node may undo its own changes, but not an operator's. */
export function onBehalfOf(node: () => string, caller: ControlCaller): ControlCaller {
  return {
    call: (method, params, head) => caller.call(method, params, { ...head, by: node() }),
    stream: (...request) => caller.stream(...request),
  }
}

/**
 * Routes the calls of the app that embeds this peer. A manager uses its own control server, unless it is cut off from the
 * leader. A worker's calls go over a link.
 */
export class OwnCaller implements ControlCaller {
  readonly #deps: OwnCallerDeps
  readonly #checks: SharedIntervals

  constructor(deps: OwnCallerDeps) {
    this.#deps = deps
    this.#checks = new SharedIntervals(deps.clock, checkIntervalMs)
  }

  get stopping(): AbortSignal {
    return this.#deps.stopping
  }

  async call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const { manager, relay, clock, stopping } = this.#deps
    const own = manager()
    const traits = traitsOf(method)
    // A method declared `stale: 'always'` reports on this manager itself and needs no leader, so it stays local.
    if (own === undefined || (own.isCutOff && traits.stale !== 'always')) return await relay.call(method, params, head)
    const endMs = clock.now() + head.deadlineMs
    try {
      return await own.control.call(method, params, head)
    } catch (error) {
      // The outcome is unknown: this peer stopped being a manager before the leader responded.
      const isLost = isSkeinError(error, 'ERR_SKEIN_LINK_LOST')
      const mayRelay =
        isLost || isSkeinError(error, 'ERR_SKEIN_STOPPED') || (isSkeinError(error, 'ERR_SKEIN_NO_QUORUM') && own.isCutOff)
      const failure = isLost && traits.effect === 'write' ? unknownOutcome(method, head.requestId, error) : undefined
      if (!mayRelay || stopping.aborted || clock.now() >= endMs) throw failure ?? error
      try {
        return await relay.call(method, params, { ...head, deadlineMs: endMs - clock.now() })
      } catch (later) {
        // If the retry does not settle whether the first write took effect, report the unknown outcome.
        throw failure !== undefined && isInconclusive(later) ? failure : later
      }
    }
  }

  async *stream<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head?: StreamHead,
  ): AsyncGenerator<MethodResult<M>> {
    const traits = traitsOf(method)
    const cursor = traits.cursor?.(params)
    const open: Open = (source, over) => source.stream(method, (cursor?.request() ?? params) as MethodParams<M>, over, head)
    // `servedBy: 'manager'` means that any manager can serve the stream from its own tables; otherwise only the leader can. A
    // method without a cursor cannot resume, so it is opened once.
    const fromAny = traits.servedBy === 'manager' && cursor !== undefined
    if (traits.cursor === undefined) yield* open(this.#source(), signal) as AsyncIterable<MethodResult<M>>
    else
      yield* (fromAny ? this.#fromBest(open, cursor, signal) : this.#fromLeader(open, cursor, signal)) as AsyncIterable<
        MethodResult<M>
      >
  }

  /** With a cursor, resumes after the leader that serves the stream is lost. */
  async *#fromLeader(open: Open, cursor: AnyCursor | undefined, signal: AbortSignal | undefined): AsyncGenerator {
    const { stopping, clock } = this.#deps
    for (;;) {
      try {
        const source = this.#deps.manager()?.control ?? this.#deps.relay
        for await (const item of open(source, signal)) if (cursor?.isNew(item) ?? true) yield item
        return
      } catch (error) {
        const mayRetry = isInconclusive(error) || isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')
        if (cursor === undefined || !mayRetry || stopping.aborted || signal?.aborted) throw error
        await pause(clock, retryMs, signal)
      }
    }
  }

  /**
   * When this peer changes role or loses the leader, the stream resumes on the best source. That includes
   * switching to the local manager, which may be the only manager left.
   */
  async *#fromBest(open: Open, cursor: AnyCursor, signal: AbortSignal | undefined): AsyncGenerator {
    const { stopping, clock } = this.#deps
    const over = AbortSignal.any(signal === undefined ? [stopping] : [stopping, signal])
    while (!over.aborted) {
      const source = this.#source()
      const sourceChanged = new AbortController()
      const release = this.#checks.add(() => this.#source() !== source && sourceChanged.abort())
      // Release on abort too. If the reader abandons the generator between two changes, `finally` never runs.
      over.addEventListener('abort', release, { once: true })
      try {
        for await (const item of open(source, AbortSignal.any([over, sourceChanged.signal]))) if (cursor.isNew(item)) yield item
      } catch (error) {
        if (!isSkeinError(error, 'ERR_SKEIN_STOPPED')) throw error
      } finally {
        release()
        over.removeEventListener('abort', release)
      }
      // A stopping manager remains the source for a moment, so wait before retrying.
      if (!sourceChanged.signal.aborted) await pause(clock, retryMs, over)
    }
  }

  #source(): ControlCaller {
    const own = this.#deps.manager()
    return own === undefined || own.isCutOff ? this.#deps.relay : own.control
  }
}

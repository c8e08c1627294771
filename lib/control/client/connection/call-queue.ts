import { whenAborted } from '../../../base/async/abort.js'
import { Semaphore } from '../../../base/async/semaphore.js'
import type { Clock } from '../../../base/clock.js'
import { abortedError, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { busyPauseMs, type CallHead } from '../../../protocol/contract/call.js'
import {
  type ControlCaller,
  type MethodParams,
  type MethodResult,
  traitsOf,
  type UnaryMethod,
} from '../../../protocol/contract/control.js'

/**
 * The most calls in flight. More would add no throughput, and each turn of the event loop would take longer. One connection
 * allows 1,024 calls and streams.
 */
const inFlightMax = 900
/**
 * The initial limit of calls in flight. With this many, even a manager with a sixteenth of a CPU core still handles lease
 * renewals.
 */
const inFlightMin = 128
/** A slower response means that the call has queued in the cluster. */
const slowResponseMs = 1_000
/** A waiting call takes about a kilobyte, besides its values. */
const waitingMax = 100_000

/**
 * Client-side backpressure for an app's key-value, queue and state machine calls. Calls above the concurrency limit wait in
 * order. A turn of the event loop then handles a bounded number of calls, so heartbeats and lease renewals stay on time however
 * many calls the app makes.
 *
 * As in TCP's slow start, the number of calls in flight doubles with each round trip while the cluster keeps up.
 */
export class CallQueue implements ControlCaller {
  readonly #caller: ControlCaller
  readonly #clock: Clock
  readonly #semaphore = new Semaphore(inFlightMin)
  readonly stream: ControlCaller['stream']
  readonly stopping?: AbortSignal

  constructor(caller: ControlCaller, clock: Clock) {
    this.#caller = caller
    this.#clock = clock
    this.stream = (...request) => caller.stream(...request)
    if (caller.stopping !== undefined) this.stopping = caller.stopping
  }

  /** False while a call on keys, jobs or machines awaits its response. */
  get isIdle(): boolean {
    return this.#semaphore.isIdle
  }

  call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    if (!traitsOf(method).isQueued) return this.#caller.call(method, params, head)
    if (this.isIdle) this.#semaphore.atOnce = inFlightMin
    if (this.#semaphore.hasCapacity) return this.#semaphore.pass(() => this.#caller.call(method, params, head))
    if (this.#semaphore.waiting < waitingMax) return this.#callLater(method, withOwnBytes(params), head)
    return pause(this.#clock, busyPauseMs).then(() => Promise.reject(busy(method, `${waitingMax} calls of this process wait`)))
  }

  /** A call waits for half of its deadline at most. With less time left, its outcome would often be unknown. */
  #callLater<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const clock = this.#clock
    const { deadlineMs, signal } = head
    const endMs = clock.now() + deadlineMs
    return new Promise((resolve, reject) => {
      let isRejected = false
      let unlisten: (() => void) | undefined
      const fail = (error: SkeinError): void => {
        isRejected = true
        cancel()
        unlisten?.()
        reject(error)
      }
      const cancel = clock.after(deadlineMs / 2, () => fail(busy(method, `it waited ${deadlineMs / 2} ms behind other calls`)))
      unlisten = whenAborted(signal, () => fail(abortedError(method, `${method} was aborted by its caller`)))
      void this.#semaphore.pass(async () => {
        if (isRejected) return
        cancel()
        unlisten?.()
        const sentMs = clock.now()
        // Only writes with similar deadlines are batched into one call, so the remaining time is rounded down to tenths of the
        // deadline.
        const restMs = Number.isFinite(deadlineMs)
          ? (Math.floor((10 * (endMs - sentMs)) / deadlineMs) * deadlineMs) / 10
          : deadlineMs
        await this.#caller.call(method, params, { ...head, deadlineMs: Math.max(1, restMs) }).then(resolve, reject)
        this.#adapt(clock.now() - sentMs)
      })
    })
  }

  #adapt(latencyMs: number): void {
    const wanted = this.#semaphore.atOnce + (latencyMs < slowResponseMs ? 1 : -1)
    this.#semaphore.atOnce = Math.max(inFlightMin, Math.min(wanted, inFlightMax))
  }
}

function busy(method: UnaryMethod, reason: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BUSY', `${method} was not sent: ${reason}; make fewer calls at once`, { limit: 'calls' })
}

/** Copies the parameters of a queued call, because the app may reuse a buffer as soon as it has made the call. */
function withOwnBytes<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return Buffer.from(value) as Value
  if (Array.isArray(value)) return value.map(withOwnBytes) as Value
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, withOwnBytes(field)])) as Value
}

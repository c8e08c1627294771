import type { Clock } from '../../../base/clock.js'
import { copyResult } from '../../../base/copy.js'
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { retryClassOf } from '../../../base/retry.js'
import { queueMicrotask, realTimers } from '../../../base/timers.js'
import { batchedWritesMax, type WriteRejection } from '../../../protocol/contract/apps/batched-writes.js'
import type { CallHead, StreamHead } from '../../../protocol/contract/call.js'
import {
  type ControlCaller,
  type MethodParams,
  type MethodResult,
  type StreamMethod,
  traitsOf,
  type UnaryMethod,
  unknownOutcome,
} from '../../../protocol/contract/control.js'
import type { BatchMethod } from '../../../protocol/contract/define.js'

/**
 * The most batched writes in flight. Further writes are sent singly, so that the connection's limit on calls keeps one caller from
 * filling the leader's queue.
 */
const batchedInFlightMax = 4 * batchedWritesMax
/** The timeouts in a batch differ from that of its first write by at most this share. The shortest holds for all. */
const deadlineSpread = 0.01
/** After a peer of the last release has refused a batch, writes are sent singly for this long. */
const unbatchedMs = 60_000

/** Keys come first, so that the release of a lock does not overtake a write that was made under it. */
const sendingOrder: readonly BatchMethod[] = ['kv.writes', 'claims.writes']

interface Waiting {
  readonly method: UnaryMethod
  readonly params: MethodParams<UnaryMethod>
  readonly head: CallHead
  readonly result: PromiseWithResolvers<unknown>
}

interface Batch {
  readonly method: BatchMethod
  /** That of the first write. */
  readonly head: CallHead
  readonly writes: Waiting[]
}

/**
 * Batches small writes that are made at the same moment, such as puts, increments and lock requests, into one call. Even the first
 * write waits for its batch: sending it at once would cost every manager a second disk sync.
 *
 * Each write keeps its own request id, result and error. The writes of one batch method keep their order, and no other call
 * overtakes them. The caller must not change the parameters after the call.
 */
export class WriteBatcher implements ControlCaller {
  readonly #caller: ControlCaller
  readonly #clock: Pick<Clock, 'now'>
  /**
   * The batches that are being collected. Not a `Map`, whose cleared tables would keep each batch alive until a full garbage
   * collection.
   */
  #batches: { [Method in BatchMethod]?: Batch } | undefined
  /** An app's reads wait for those batches. Sending the batches early would split them into many. */
  #reads: (() => void)[] = []
  /** The number of small writes that await a response, counted separately for batched and single writes. */
  #batchedInFlight = 0
  #singleInFlight = 0
  #unbatchedUntilMs: number | undefined
  /** False until a manager has answered a batch, and again after one has refused the method. */
  #isSupported = false
  readonly stopping?: AbortSignal

  constructor(caller: ControlCaller, clock: Pick<Clock, 'now'>) {
    this.#caller = caller
    this.#clock = clock
    if (caller.stopping !== undefined) this.stopping = caller.stopping
  }

  call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const batchMethod = this.#mayBatch ? batchMethodOf(method, params, head) : undefined
    if (batchMethod === undefined) return this.#callAfterBatches(method, params, head)
    const open = this.#batches?.[batchMethod]
    if (open !== undefined && !fits(open.head, head)) this.#flushBefore(params)
    const { writes } = this.#batches?.[batchMethod] ?? this.#open(batchMethod, head)
    const result = Promise.withResolvers<unknown>()
    if (writes.push({ method, params, head, result }) === batchedWritesMax) this.#flushBefore(params)
    return result.promise as Promise<MethodResult<M>>
  }

  stream<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head?: StreamHead,
  ): AsyncIterable<MethodResult<M>> {
    this.#flush()
    return this.#caller.stream(method, params, signal, head)
  }

  #callAfterBatches<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const { effect, isQueued } = traitsOf(method)
    if (this.#batches !== undefined && effect === 'read' && isQueued) {
      const turn = Promise.withResolvers<MethodResult<M>>()
      this.#reads.push(() => turn.resolve(Promise.try(() => this.#caller.call(method, params, head))))
      return turn.promise
    }
    this.#flushBefore(params)
    return this.#caller.call(method, params, head)
  }

  get #mayBatch(): boolean {
    if (this.#unbatchedUntilMs !== undefined && this.#clock.now() >= this.#unbatchedUntilMs) this.#unbatchedUntilMs = undefined
    return this.#unbatchedUntilMs === undefined && this.#batchedInFlight < batchedInFlightMax
  }

  /** While earlier writes await their responses, the batch stays open for the other timers and requests of this event loop turn. */
  #open(method: BatchMethod, head: CallHead): Batch {
    if (this.#batches === undefined) {
      if (this.#batchedInFlight + this.#singleInFlight > 0) realTimers.setImmediate(() => this.#flush())
      else queueMicrotask(() => this.#flush())
    }
    const batch = { method, head, writes: [] }
    this.#batches = { ...this.#batches, [method]: batch }
    return batch
  }

  /**
   * Sends the open batches in the middle of a burst. A manager of the last release refuses a batch, and the next write to one of its
   * keys would overtake the writes that are sent again. So in that case, they are sent singly at once.
   * @param params Of the call that does not fit, or that has filled the batch.
   */
  #flushBefore(params: unknown): void {
    const writes = this.#isSupported ? undefined : this.#batches?.['kv.writes']?.writes
    const sharesKey = (each: Waiting): boolean =>
      each.params !== params && keysOf(each.params).some((key) => keysOf(params).includes(key))
    this.#flush(writes?.some(sharesKey))
  }

  #flush(isSingly = false): void {
    const [open, reads] = [this.#batches, this.#reads]
    if (open === undefined) return
    this.#batches = undefined
    this.#reads = []
    for (const batch of sendingOrder.flatMap((method) => open[method] ?? []))
      if (batch.writes.length > 1 && !isSingly) void this.#sendTogether(batch)
      else for (const write of batch.writes) void this.#sendAlone(write)
    for (const send of reads) send()
  }

  /** Never rejects. */
  async #sendTogether({ method, head, writes }: Batch): Promise<void> {
    this.#batchedInFlight += writes.length
    const sentMs = this.#clock.now()
    try {
      const deadlineMs = writes.reduce((least, each) => Math.min(least, each.head.deadlineMs), head.deadlineMs)
      const params = { writes: writes.map((each) => [each.head.requestId, each.method, each.params] as const) }
      const responses = await this.#caller.call(method, params, { ...head, deadlineMs })
      this.#isSupported = true
      writes.forEach(({ result }, at) => {
        const response = responses[at]
        // In a manager's process, the detail is the one that the store keeps for retries.
        if (isRejection(response)) result.reject(new SkeinError(response.code, response.message, copyResult(response.detail)))
        else result.resolve(response)
      })
    } catch (error) {
      const isUnsupported = isSkeinError(error, 'ERR_SKEIN_UNKNOWN_METHOD')
      if (isUnsupported) [this.#isSupported, this.#unbatchedUntilMs] = [false, this.#clock.now() + unbatchedMs]
      // A forbidden write is sent again too, so that its error and its audit entry name its own method.
      if (isUnsupported || isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) for (const write of writes) this.#resend(write, sentMs)
      else for (const write of writes) write.result.reject(errorOf(write, error))
    } finally {
      this.#batchedInFlight -= writes.length
    }
  }

  /** An earlier attempt of the batch may have reached another manager, so a temporary error leaves the outcome unknown. */
  #resend({ method, params, head, result }: Waiting, sentMs: number): void {
    const deadlineMs = Math.max(1, Math.floor(head.deadlineMs - (this.#clock.now() - sentMs)))
    const again = Promise.withResolvers<unknown>()
    void this.#sendAlone({ method, params, head: { ...head, deadlineMs }, result: again })
    again.promise.then(result.resolve, (error: unknown) =>
      result.reject(retryClassOf(error) === undefined ? error : unknownOutcome(method, head.requestId, error)),
    )
  }

  /** Never rejects. */
  async #sendAlone({ method, params, head, result }: Waiting): Promise<void> {
    this.#singleInFlight++
    try {
      result.resolve(await this.#caller.call(method, params, head))
    } catch (error) {
      result.reject(error)
    } finally {
      this.#singleInFlight--
    }
  }
}

/** Undefined for a call that is no small write, can be aborted, or acts for a node or a deploy. */
function batchMethodOf(method: UnaryMethod, params: unknown, head: CallHead): BatchMethod | undefined {
  const traits = traitsOf(method)
  if (traits.effect !== 'write' || traits.batch === undefined || (head.signal ?? head.by ?? head.deploy) !== undefined)
    return undefined
  return traits.batch.isSmall?.(params as never) === false ? undefined : traits.batch.method
}

/** The keys that a write names. */
function keysOf(params: unknown): readonly string[] {
  const { key, checks, writes } = (params ?? {}) as Partial<MethodParams<'kv.put'> & MethodParams<'kv.transaction'>>
  if (key !== undefined) return [key]
  return Array.isArray(checks) && Array.isArray(writes) ? [...checks, ...writes].map((each) => each.key) : []
}

function fits(first: CallHead, { namespace, deadlineMs }: CallHead): boolean {
  return namespace === first.namespace && Math.abs(deadlineMs - first.deadlineMs) <= deadlineSpread * first.deadlineMs
}

function isRejection(response: unknown): response is WriteRejection {
  return typeof response === 'object' && response !== null && 'code' in response
}

/** A retry of one write needs its own request id, and not that of its batch. */
function errorOf({ method, head }: Waiting, error: unknown): unknown {
  return isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN') ? unknownOutcome(method, head.requestId, error) : error
}

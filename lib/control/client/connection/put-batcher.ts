import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { queueMicrotask, realTimers } from '../../../base/timers.js'
import { batchedPutBytesMax, batchedPutsMax } from '../../../protocol/contract/apps/kv.js'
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

/**
 * The most batched puts in flight. Further puts are sent singly, so that the connection's limit on calls keeps one caller from
 * filling the leader's queue.
 */
const batchedInFlightMax = 4 * batchedPutsMax

/** The request id, the key and the value. */
type GatheredPut = MethodParams<'kv.puts'>['puts'][number]

/** What the puts of one group have in common. */
type SharedHead = Pick<CallHead, 'deadlineMs' | 'namespace'>

interface Waiting {
  readonly put: GatheredPut
  readonly version: PromiseWithResolvers<unknown>
}

/**
 * Batches small key-value puts that are made at the same moment into one `kv.puts` call, which halves their cost on both ends.
 * Even the first put waits for its batch: sending it at once would cost every manager a second disk sync.
 *
 * Each put keeps its own request id, version and error, and calls keep their order.
 */
export class PutBatcher implements ControlCaller {
  readonly #caller: ControlCaller
  /** The batch that is being collected, if any. */
  #group: { readonly head: SharedHead; readonly puts: Waiting[] } | undefined
  /** The number of puts that await a response, counted separately for batched and single puts. */
  #batchedInFlight = 0
  #singleInFlight = 0
  readonly stopping?: AbortSignal

  constructor(caller: ControlCaller) {
    this.#caller = caller
    if (caller.stopping !== undefined) this.stopping = caller.stopping
  }

  call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const traits = traitsOf(method)
    const put = traits.effect === 'write' && traits.isPut ? plainPut(params as MethodParams<'kv.put'>, head) : undefined
    const fitsGroup = this.#group?.head.deadlineMs === head.deadlineMs && this.#group.head.namespace === head.namespace
    if (put !== undefined && fitsGroup && this.#mayBatch) return this.#add(put) as Promise<MethodResult<M>>
    this.#flush()
    if (put === undefined) return this.#caller.call(method, params, head)
    if (!this.#mayBatch) return this.#sendAlone(put, head) as Promise<MethodResult<M>>
    this.#group = { head, puts: [] }
    this.#flushSoon()
    return this.#add(put) as Promise<MethodResult<M>>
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

  get #mayBatch(): boolean {
    return this.#batchedInFlight < batchedInFlightMax
  }

  #add([requestId, key, value]: GatheredPut): Promise<unknown> {
    const version = Promise.withResolvers<unknown>()
    // The caller may reuse its buffer for the next put.
    if (this.#group?.puts.push({ put: [requestId, key, Buffer.from(value)], version }) === batchedPutsMax) this.#flush()
    return version.promise
  }

  /** While earlier puts await their responses, the group stays open for the other timers and requests of this event loop turn. */
  #flushSoon(): void {
    if (this.#batchedInFlight + this.#singleInFlight > 0) realTimers.setImmediate(() => this.#flush())
    else queueMicrotask(() => this.#flush())
  }

  #flush(): void {
    if (this.#group === undefined) return
    const { puts, head } = this.#group
    this.#group = undefined
    if (puts.length > 1) void this.#sendTogether(puts, head)
    else for (const { put, version } of puts) this.#sendAlone(put, head).then(version.resolve, version.reject)
  }

  /** Never rejects. */
  async #sendTogether(puts: readonly Waiting[], shared: SharedHead): Promise<void> {
    this.#batchedInFlight += puts.length
    try {
      const head = { ...shared, requestId: (puts[0] as Waiting).put[0] }
      const responses = await this.#caller.call('kv.puts', { puts: puts.map(({ put }) => put) }, head)
      puts.forEach(({ version }, at) => {
        const response = responses[at]
        if (typeof response === 'object') version.reject(new SkeinError(response.code, response.message, response.detail))
        else version.resolve(response)
      })
    } catch (error) {
      const isUnknown = isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')
      for (const { put, version } of puts) version.reject(isUnknown ? unknownOutcome('kv.put', put[0], error) : error)
    } finally {
      this.#batchedInFlight -= puts.length
    }
  }

  async #sendAlone([requestId, key, value]: GatheredPut, head: SharedHead): Promise<unknown> {
    this.#singleInFlight++
    try {
      return await this.#caller.call('kv.put', { key, value }, { ...head, requestId })
    } finally {
      this.#singleInFlight--
    }
  }
}

/** Undefined for a put that is large, has a condition, or can be aborted. */
function plainPut({ key, value, ifVersion }: MethodParams<'kv.put'>, head: CallHead): GatheredPut | undefined {
  const isPlain = ifVersion === undefined && head.signal === undefined && head.by === undefined
  return isPlain && key.length + value.length <= batchedPutBytesMax ? [head.requestId, key, value] : undefined
}

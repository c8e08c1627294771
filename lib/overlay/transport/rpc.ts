/**
 * Bidirectional RPC over one link (an authenticated connection between peers), with deadlines, cancellation, and flow-controlled
 * streams and uploads. A stream's `inlet` is its reading end and its `outlet` its writing end. Calls are grouped by kind into
 * lanes, each with its own concurrency limit; an app's ordinary calls use `other`. Control methods are those behind the public
 * API. The "values" of a message are its decoded MessagePack items, whose number is limited to bound time and memory.
 */

import { SkeinBug, unreachable } from '../../base/assert.js'
import { type Clock, timerMaxMs } from '../../base/clock.js'
import { abortedError, SkeinError } from '../../base/errors.js'
import { countValues } from '../../base/wire/codec.js'
import { badMessage } from '../../base/wire/decode.js'
import { isControl, laneOf, linkMethods } from '../../protocol/contract/authorize.js'
import type { CallLane } from '../../protocol/contract/call.js'
import type { Identity, LinkRole, LinkSide } from '../../protocol/security/index.js'
import { CallBudget, kindOf } from './call-budget.js'
import { StreamReader, StreamWriter } from './flow.js'
import { noResponseError, stallTolerantTimeout } from './lateness.js'
import { errorFromWire, errorToWire } from './remote-errors.js'
import { type CallMode, decodeRpc, encodeRpc, headOfCall, isResult, type RpcMessage } from './rpc-messages.js'

/** The channel of a call and its reply. `session` overtakes the `rpc` queue and is only for heartbeats, renewals and probes. */
export type CallChannel = 'rpc' | 'session'

export interface CallOptions {
  /** Aborted: the call rejects with ERR_SKEIN_ABORTED and the handler's signal fires. */
  readonly signal?: AbortSignal | undefined
  /** Milliseconds until the call rejects with ERR_SKEIN_TIMEOUT. Default 30,000; none for `stream` and `streamUp`. */
  readonly deadlineMs?: number | undefined
  /** Applies to `call` only. Default `rpc`. */
  readonly channel?: CallChannel | undefined
  /** Limit on the values in one stream item, for untrusted peers. Exceeding it is a protocol violation. */
  readonly itemValuesMax?: number | undefined
}

/** Calls over one link, in either direction. */
export interface RpcLink {
  /** The other end. */
  readonly identity: Identity
  /** The other end's address. */
  readonly remote: string
  /** See `Connection.binding`. */
  readonly binding: Uint8Array
  /** The wire version both ends agreed on. */
  readonly version: number
  /** Whether the peer's certificate is still valid for its role. It may have expired, or its root may have been retired. */
  readonly isStillTrusted: boolean
  /** @throws {SkeinError} what the handler threw; ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED, ERR_SKEIN_LINK_LOST, ERR_SKEIN_BUSY, ERR_SKEIN_TOO_LARGE */
  call(method: string, params: unknown, options?: CallOptions): Promise<unknown>
  /** The call begins with the first `next()` and is cancelled by leaving the loop. @throws as `call`, while iterating */
  stream(method: string, params: unknown, options?: CallOptions): AsyncIterable<unknown>
  /** Sends chunks (cut to 64 KiB) as fast as the handler takes them; resolves with its result. @throws as `call`, or what `chunks` throws */
  streamUp(method: string, params: unknown, chunks: AsyncIterable<Uint8Array>, options?: CallOptions): Promise<unknown>
}

export interface RpcContext {
  /** The caller, as the handshake proved it. */
  readonly identity: Identity
  /** For calling back. */
  readonly link: RpcLink
  /** The channel binding of the call's connection. A proof over it is valid only for this caller and link. */
  readonly binding: Uint8Array
  /** Fires when the caller gives up, or the link goes down. */
  readonly signal: AbortSignal
  /** Milliseconds that the caller waits, from when the call arrived. Undefined if it has no deadline. */
  readonly deadlineMs: number | undefined
  /** The chunks of a `streamUp`, or empty for other calls. Reading slowly applies backpressure. */
  readonly chunks: AsyncIterable<Uint8Array>
}

/** Answers a `call` or `streamUp` with a promise, a `stream` with an iterable. What it throws reaches the caller by its code. */
export type RpcHandler = (params: unknown, context: RpcContext) => Promise<unknown> | AsyncIterable<unknown>

/** Method → handler; may grow while links are up. */
export type RpcHandlers = ReadonlyMap<string, RpcHandler>

/** What calls need of their link. */
export interface RpcDeps {
  readonly side: LinkSide
  readonly link: RpcLink
  readonly handlers: RpcHandlers
  /** Whether the other end may call this at all. */
  authorize(method: string): SkeinError | undefined
  /** Returns an error if this call must not be sent to the other end: see `authorizeOutgoing`. */
  authorizeOutgoing(method: string): SkeinError | undefined
  readonly clock: Clock
  /**
   * Must copy the message at once. `bounded` is refused if the send queue is full, and `always` ignores that limit.
   * @throws {SkeinError} ERR_SKEIN_BUSY (only for `bounded`), ERR_SKEIN_TOO_LARGE
   */
  send(message: Uint8Array, bound: 'bounded' | 'always', channel: CallChannel): void
  /** Whether the link has capacity now, or is down. */
  hasCapacity(): boolean
  /** Resolves when the link has capacity again, possibly for only one waiter. */
  awaitCapacity(): Promise<void>
  /** A handler threw a `SkeinBug`. */
  fault(error: SkeinBug): void
}

interface Outgoing {
  readonly method: string
  readonly lane: CallLane
  readonly channel: CallChannel
  readonly itemValuesMax: number
  /** Settles a `call` or `up`. A `stream` reports its outcome through its inlet. */
  readonly result: PromiseWithResolvers<unknown>
  readonly inlet: StreamReader | undefined
  readonly outlet: StreamWriter | undefined
  /** Stops timers and listeners. */
  release(): void
}

interface Incoming {
  readonly method: string
  readonly lane: CallLane
  readonly sizeBytes: number
  /** The channel of the request and its reply. */
  readonly channel: CallChannel
  readonly abort: AbortController
  readonly inlet: StreamReader | undefined
  readonly outlet: StreamWriter | undefined
  /** The caller cancelled or the link closed, so the result is discarded. */
  isDropped: boolean
}

/** A class, because V8 is slow to create an object literal that has a getter. */
class CallContext implements RpcContext {
  readonly identity: Identity
  readonly link: RpcLink
  readonly binding: Uint8Array
  readonly deadlineMs: number | undefined
  readonly #inlet: StreamReader | undefined
  readonly #abort: AbortController

  constructor(link: RpcLink, { abort, inlet }: Incoming, deadlineMs: number | undefined) {
    this.identity = link.identity
    this.link = link
    this.binding = link.binding
    this.deadlineMs = deadlineMs
    this.#inlet = inlet
    this.#abort = abort
  }

  get chunks(): AsyncIterable<Uint8Array> {
    return chunksOf(this.#inlet)
  }

  /** Created lazily: a signal costs more than the rest of a small call, and most handlers need none. */
  get signal(): AbortSignal {
    return this.#abort.signal
  }
}

/**
 * Limit on the values in one message, which are decoded before the method is known. A newcomer, which has no certificate yet,
 * needs only a short request.
 */
function valuesMaxOf(role: LinkRole): number | undefined {
  if (role === 'manager') return undefined
  return role === 'newcomer' ? 2_000 : 1_000_000
}

/** Limit on the values in one control request. Decoding a million would block a manager for a second. */
const controlValuesMax = 210_000
const listValuesMax = 4_000_000
/** The approximate memory overhead of a decoded value. */
const valueBytes = 64

/** Total parameter size of the calls being served. A thousand large calls would otherwise exhaust memory. */
const callsMaxBytes = 64 * 1024 * 1024
/** Headroom beyond `callsMaxBytes` that an app's calls cannot take, so that renewals and heartbeats still pass. */
const reserveBytes = 8 * 1024 * 1024
const deadlineDefaultMs = 30_000
const chunkMaxBytes = 64 * 1024
/** Upper bound for an item's encoding overhead. */
const itemHeadBytes = 1024

/** Calls and streams in both directions over one link. */
export class Rpc {
  readonly #deps: RpcDeps
  readonly #outgoing = new Map<number, Outgoing>()
  readonly #incoming = new Map<number, Incoming>()
  readonly #outgoingBudget = new CallBudget()
  readonly #incomingBudget = new CallBudget()
  /** Streams last, so their parameters are counted apart from those of calls. */
  readonly #incomingBytes = { streams: 0, calls: 0 }
  #nextId: number
  #closed: SkeinError | undefined

  constructor(deps: RpcDeps) {
    this.#deps = deps
    this.#nextId = deps.side === 'dialler' ? 2 : 1
  }

  /** Whether any call is pending in either direction, ignoring the methods in `besides`. */
  isBusy(besides: ReadonlySet<string>): boolean {
    const served = [...this.#incoming.values()].filter(({ isDropped }) => !isDropped)
    return [...this.#outgoing.values(), ...served].some(({ method }) => !besides.has(method))
  }

  call(method: string, params: unknown, options: CallOptions = {}): Promise<unknown> {
    try {
      return this.#begin('call', method, params, { deadlineMs: deadlineDefaultMs, ...options }).result.promise
    } catch (error) {
      return Promise.reject(error as Error)
    }
  }

  async *stream(
    method: string,
    params: unknown,
    { signal, deadlineMs, itemValuesMax }: CallOptions = {},
  ): AsyncGenerator<unknown, void, undefined> {
    const { id, inlet } = this.#begin('stream', method, params, { signal, deadlineMs, itemValuesMax })
    try {
      for (;;) {
        const taken = await (inlet as StreamReader).take()
        if (taken.done) return
        yield taken.value
      }
    } finally {
      this.#cancel(id, readerLeft(method))
    }
  }

  async streamUp(
    method: string,
    params: unknown,
    chunks: AsyncIterable<Uint8Array>,
    { signal, deadlineMs }: CallOptions = {},
  ): Promise<unknown> {
    const { id, result, outlet } = this.#begin('up', method, params, { signal, deadlineMs })
    this.#upload(id, outlet as StreamWriter, chunks).catch((error: unknown) => {
      this.#cancel(id, error)
    })
    return result.promise
  }

  /** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE: the other end violated the protocol, and the link must be closed */
  receive(bytes: Uint8Array, channel: CallChannel): void {
    const { role } = this.#deps.link.identity
    const counter = { values: 0 }
    // A worker's reply to a control call may list every object in the cluster.
    const isList = role === 'worker' && bytes.length > 1_000_000 && isResult(bytes) && this.#requestsLists
    const valuesMax = isList ? listValuesMax : valuesMaxOf(role)
    if (this.#rejectUnread(bytes, valuesMax)) return
    const message = decodeRpc(bytes, valuesMax, counter)
    const { id } = message
    switch (message.type) {
      case 'call':
        // Managers are trusted, so the calls that they forward are not charged for their decoded values.
        this.#serve(message, role === 'manager' ? bytes.length : bytes.length + valueBytes * counter.values, channel)
        break
      case 'result':
        if (this.#outgoing.get(id)?.inlet !== undefined) throw badMessage('rpc.result', 'items, as asked', message.value)
        this.#settle(id, undefined, message.value)
        break
      case 'error': {
        const call = this.#outgoing.get(id)
        const error = errorFromWire(message.code, message.message, message.detail, call?.method ?? '')
        // The reader gets the buffered items before the error.
        call?.inlet?.end(error)
        this.#settle(id, error)
        break
      }
      case 'cancel':
        this.#drop(id, abortedError('call', 'the caller gave up'))
        break
      case 'item': {
        // Uploads must come in bounded chunks. Items of a stream that we requested may be larger.
        if (!this.#isOurs(id) && bytes.length > chunkMaxBytes + itemHeadBytes)
          throw badMessage('rpc.item', 'a smaller chunk', undefined)
        if (counter.values > (this.#outgoing.get(id)?.itemValuesMax ?? counter.values))
          throw badMessage('rpc.item', 'fewer values', undefined)
        const isAccepted = this.#flowOf(id)?.inlet?.push(message.value, bytes.length) ?? true
        if (!isAccepted) throw badMessage('rpc.item', 'credit for it', message.value)
        break
      }
      case 'credit':
        this.#flowOf(id)?.outlet?.grant(message.grantedBytes)
        break
      case 'end':
        this.#flowOf(id)?.inlet?.end()
        this.#settle(id, undefined)
        break
      default:
        unreachable(message)
    }
  }

  /** Rejects a request with too many values without decoding it. Closing the link instead would make the sender retry. */
  #rejectUnread(bytes: Uint8Array, linkMax: number | undefined): boolean {
    // Each value takes at least one byte. No honest newcomer sends this much, so newcomers get no such reply.
    if (linkMax === undefined || bytes.length <= controlValuesMax || this.#deps.link.identity.role === 'newcomer') return false
    const head = headOfCall(bytes)
    if (head === undefined || this.#isOurs(head.id) || this.#incoming.has(head.id)) return false
    const limit = isControl(head.method) ? controlValuesMax : linkMax
    const size = countValues(bytes)
    if (size === undefined || size <= limit) return false
    const message = `${head.method}: ${size} values in one request, at most ${limit}; send less at a time`
    const rejection = new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'values in one request', size, limit })
    this.#send({ type: 'error', id: head.id, ...errorToWire(rejection) })
    return true
  }

  get #requestsLists(): boolean {
    return [...this.#outgoing.values()].some(({ method }) => isControl(method))
  }

  /** Ends every call with the error; handlers' signals fire. */
  close(error: SkeinError): void {
    this.#closed ??= error
    for (const [id, call] of [...this.#outgoing]) {
      call.inlet?.fail(error)
      this.#settle(id, error)
    }
    for (const id of [...this.#incoming.keys()]) this.#drop(id, error)
  }

  #begin(
    mode: CallMode,
    method: string,
    params: unknown,
    { signal, deadlineMs: requestedMs, channel = 'rpc', itemValuesMax = Number.POSITIVE_INFINITY }: CallOptions,
  ) {
    if (this.#closed !== undefined) throw this.#closed
    if (signal?.aborted) throw abortedCall(method, signal)
    const rejection = this.#deps.authorizeOutgoing(method)
    if (rejection !== undefined) throw rejection
    const lane = laneOf(method)
    if (this.#outgoingBudget.isFull(lane, this.#deps.link.identity.role))
      throw this.#outgoingBudget.refusal(lane, 'awaiting an answer')
    // A deadline beyond the range of timers counts as no deadline.
    const deadlineMs = requestedMs === undefined || requestedMs > timerMaxMs ? undefined : Math.max(1, Math.ceil(requestedMs))
    const id = this.#nextId
    this.#deps.send(encodeRpc({ type: 'call', id, mode, method, params, deadlineMs: deadlineMs ?? 0 }), 'bounded', channel)
    this.#nextId += 2
    const onAbort = (): void => this.#cancel(id, abortedCall(method, signal))
    const cancelTimer =
      deadlineMs === undefined
        ? undefined
        : stallTolerantTimeout(this.#deps.clock, deadlineMs, () => this.#cancel(id, noResponseError(method, deadlineMs)))
    signal?.addEventListener('abort', onAbort, { once: true })
    const outgoing = {
      id,
      method,
      lane,
      channel,
      itemValuesMax,
      result: Promise.withResolvers<unknown>(),
      inlet: mode === 'stream' ? new StreamReader((grantedBytes) => this.#grant(id, grantedBytes)) : undefined,
      outlet: mode === 'up' ? new StreamWriter() : undefined,
      release: () => {
        cancelTimer?.()
        signal?.removeEventListener('abort', onAbort)
      },
    }
    // Streams never await this promise, so prevent an unhandled rejection.
    if (mode !== 'call') outgoing.result.promise.catch(() => undefined)
    this.#outgoing.set(id, outgoing)
    this.#outgoingBudget.take(lane)
    // Streams of volume data get a larger flow-control window.
    if (mode === 'stream' && linkMethods.get(method)?.isBulk) outgoing.inlet?.widen()
    return outgoing
  }

  async #upload(id: number, outlet: StreamWriter, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const chunk of chunks) {
      for (let start = 0; start < chunk.length; start += chunkMaxBytes) {
        await outlet.ready()
        while (!this.#deps.hasCapacity()) await this.#deps.awaitCapacity()
        if (!this.#outgoing.has(id)) return
        this.#sendItem(id, outlet, chunk.subarray(start, start + chunkMaxBytes))
      }
    }
    if (this.#outgoing.has(id)) this.#send({ type: 'end', id })
  }

  /** Cancels an outgoing call and notifies the other end. Does nothing if the call has ended. */
  #cancel(id: number, error: unknown): void {
    const call = this.#outgoing.get(id)
    if (call === undefined) return
    call.inlet?.fail(error)
    this.#settle(id, error)
    this.#send({ type: 'cancel', id }, call.channel)
  }

  #settle(id: number, error: unknown, value?: unknown): void {
    const call = this.#outgoing.get(id)
    if (call === undefined) return
    this.#outgoing.delete(id)
    this.#outgoingBudget.giveBack(call.lane)
    call.release()
    call.outlet?.release()
    if (error === undefined) call.result.resolve(value)
    else call.result.reject(error)
  }

  #serve(
    { id, mode, method, params, deadlineMs }: Extract<RpcMessage, { type: 'call' }>,
    sizeBytes: number,
    channel: CallChannel,
  ): void {
    const { handlers, link } = this.#deps
    if (this.#isOurs(id) || this.#incoming.has(id)) throw badMessage('rpc.id', 'an id of the caller, not in use', id)
    const handler = handlers.get(method)
    const lane = laneOf(method)
    const rejection = handler === undefined ? unknownMethod(method) : this.#rejection(method, lane, sizeBytes)
    if (handler === undefined || rejection !== undefined) {
      this.#send({ type: 'error', id, ...errorToWire(rejection) }, channel)
      return
    }
    const call: Incoming = {
      method,
      lane,
      sizeBytes,
      channel,
      abort: new AbortController(),
      inlet: mode === 'up' ? new StreamReader((grantedBytes) => this.#grant(id, grantedBytes)) : undefined,
      outlet: mode === 'stream' ? new StreamWriter() : undefined,
      isDropped: false,
    }
    this.#incoming.set(id, call)
    this.#incomingBudget.take(lane)
    if (mode === 'up' && linkMethods.get(method)?.isBulk) call.inlet?.widen()
    this.#incomingBytes[kindOf(lane)] += sizeBytes
    const context = new CallContext(link, call, deadlineMs === 0 ? undefined : deadlineMs)
    void this.#run(id, call, method, () => handler(params, context))
  }

  #rejection(method: string, lane: CallLane, sizeBytes: number): SkeinError | undefined {
    if (this.#incomingBudget.isFull(lane, this.#deps.link.identity.role)) return this.#incomingBudget.refusal(lane, 'under way')
    const bytesMax = callsMaxBytes + (lane === 'other' ? 0 : reserveBytes)
    if (this.#incomingBytes[kindOf(lane)] + sizeBytes > bytesMax) return tooManyBytesError()
    return this.#deps.authorize(method)
  }

  /** Never rejects. Errors are sent to the caller. */
  async #run(id: number, call: Incoming, method: string, handle: () => ReturnType<RpcHandler>): Promise<void> {
    try {
      const result = await handle()
      if (call.isDropped) return
      if (call.outlet !== undefined) {
        if (!isAsyncIterable(result)) throw wrongMode(method, 'one answer: use call')
        await this.#sendItems(id, call.outlet, result, call.abort.signal)
        if (!call.isDropped) this.#send({ type: 'end', id })
      } else {
        if (isAsyncIterable(result)) throw wrongMode(method, 'a stream: use stream')
        this.#deps.send(encodeRpc({ type: 'result', id, value: result }), 'bounded', call.channel)
      }
    } catch (error) {
      if (!call.isDropped) this.#send({ type: 'error', id, ...errorToWire(error, method) }, call.channel)
      if (error instanceof SkeinBug) this.#deps.fault(error)
    } finally {
      if (this.#incoming.get(id) === call) this.#release(id, call)
      call.inlet?.fail(abortedError(method, `${method} is over`))
    }
  }

  async #sendItems(id: number, outlet: StreamWriter, items: AsyncIterable<unknown>, signal: AbortSignal): Promise<void> {
    const iterator = items[Symbol.asyncIterator]()
    let over = false
    // Stop the source explicitly, because it may ignore the signal. Its result no longer matters.
    const leave = (): void => {
      if (!over) iterator.return?.().then(undefined, () => undefined)
      over = true
    }
    signal.addEventListener('abort', leave, { once: true })
    try {
      for (;;) {
        // Pull an item only when it can be sent, so that a source of snapshots yields its latest state.
        await outlet.ready()
        await this.#deps.awaitCapacity()
        if (signal.aborted) return
        const item = await nextOf(iterator, () => {
          over = true
        })
        // Check again, because one change may wake a thousand sources that all saw capacity earlier.
        while (!this.#deps.hasCapacity()) await this.#deps.awaitCapacity()
        if (signal.aborted || item.done) return
        this.#sendItem(id, outlet, item.value)
      }
    } finally {
      signal.removeEventListener('abort', leave)
      leave()
    }
  }

  #sendItem(id: number, outlet: StreamWriter, value: unknown): void {
    const bytes = encodeRpc({ type: 'item', id, value })
    outlet.spend(bytes.length)
    this.#deps.send(bytes, 'always', 'rpc')
  }

  /** Aborts an incoming call without a reply. The call counts until its handler ends, so cancelling cannot bypass the limit. */
  #drop(id: number, error: SkeinError): void {
    const call = this.#incoming.get(id)
    if (call === undefined || call.isDropped) return
    call.isDropped = true
    call.abort.abort(error)
    call.inlet?.fail(error)
    call.outlet?.release()
  }

  #release(id: number, { lane, sizeBytes }: Incoming): void {
    this.#incomingBudget.giveBack(lane)
    this.#incoming.delete(id)
    this.#incomingBytes[kindOf(lane)] -= sizeBytes
  }

  #grant(id: number, grantedBytes: number): void {
    if (this.#flowOf(id) !== undefined) this.#send({ type: 'credit', id, grantedBytes })
  }

  /** Sends a small protocol message regardless of the queue limit. The number of calls bounds these messages. */
  #send(message: RpcMessage, channel: CallChannel = 'rpc'): void {
    if (this.#closed === undefined) this.#deps.send(encodeRpc(message), 'always', channel)
  }

  #flowOf(id: number): { readonly inlet?: StreamReader | undefined; readonly outlet?: StreamWriter | undefined } | undefined {
    return this.#isOurs(id) ? this.#outgoing.get(id) : this.#incoming.get(id)
  }

  #isOurs(id: number): boolean {
    return id % 2 === (this.#deps.side === 'dialler' ? 0 : 1)
  }
}

async function* chunksOf(inlet: StreamReader | undefined): AsyncGenerator<Uint8Array, void, undefined> {
  if (inlet === undefined) return
  for (;;) {
    const taken = await inlet.take()
    if (taken.done) return
    if (!(taken.value instanceof Uint8Array)) throw badMessage('rpc.item', 'bytes', taken.value)
    yield taken.value
  }
}

/** Returns the next item. Calls `onEnd` if the source finishes or throws, after which `return` must not be called on it. */
async function nextOf(iterator: AsyncIterator<unknown>, onEnd: () => void): Promise<IteratorResult<unknown>> {
  try {
    const item = await iterator.next()
    if (item.done) onEnd()
    return item
  } catch (error) {
    onEnd()
    throw error
  }
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value
}

function readerLeft(method: string): SkeinError {
  return abortedError(method, `${method}: its reader left`)
}

function unknownMethod(method: string): SkeinError {
  return new SkeinError('ERR_SKEIN_UNKNOWN_METHOD', `the other end knows no method ${method}`, { method })
}

function tooManyBytesError(): SkeinError {
  return new SkeinError('ERR_SKEIN_BUSY', `calls of ${callsMaxBytes} bytes are under way on this link`, {
    limit: 'bytes of calls',
  })
}

function wrongMode(method: string, message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `${method} answers with ${message}`, { what: method, reason: 'misconfigured' })
}

function abortedCall(method: string, signal: AbortSignal | undefined): SkeinError {
  return abortedError(method, `${method}: aborted`, signal?.reason)
}

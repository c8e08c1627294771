/**
 * Two-way RPC over a MessagePort between the app and the worker thread that runs skein (`thread: true`). Calls and responses are
 * batched into one message until the next microtask.
 */

import type { MessagePort } from 'node:worker_threads'
import { whenAborted } from '../../base/async/abort.js'
import { realTimers } from '../../base/timers.js'
import { type ByteCounter, packError, packThreadValue, unpackThreadValue } from './values.js'

/** A method takes one argument, and a signal if its caller gave one. */
export type Methods<T> = { readonly [M in keyof T]: (argument: never, signal: never) => unknown }
export type FirstArgument<F> = F extends (...all: infer All) => unknown ? All[0] : never
export type CallResult<F> = F extends (...all: never[]) => infer Value ? Awaited<Value> : never

type SignalState = 'none' | 'live' | 'aborted'
type Message =
  | readonly [type: 'call', id: number, argument: unknown, method: string, signal: SignalState]
  | readonly [type: 'resolve' | 'reject' | 'abort', id: number, value: unknown]

/** A larger burst is split into several messages, so that the other side can start while this side is still sending. */
const batchMax = 256

export class ThreadChannel<Own, Other extends Methods<Other>> {
  readonly #port: MessagePort
  readonly #methods: Record<string, (argument: unknown, signal?: AbortSignal) => unknown> = {}
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>()
  readonly #serving = new Map<number, AbortController>()
  #batch: Message[] = []
  #lastId = 0
  #closed: Error | undefined

  constructor(port: MessagePort) {
    this.#port = port
    // Node takes up to 1,000 messages in one turn, also those that arrive meanwhile. Handling them at once would starve timers and I/O.
    port.on('message', (batch: readonly Message[]) =>
      realTimers.setImmediate(() => {
        for (const message of batch) this.#receive(message)
      }),
    )
  }

  serve(methods: Partial<Own>): void {
    Object.assign(this.#methods, methods)
  }

  /** Runs a method of this side. */
  run(method: string, argument: unknown, signal?: AbortSignal): unknown {
    return this.#methods[method]?.(unpackThreadValue(argument), signal)
  }

  /** An abort is passed on, and the other side decides how the call ends. */
  async call<M extends keyof Other & string>(
    method: M,
    argument?: FirstArgument<Other[M]>,
    signal?: AbortSignal,
    counter?: ByteCounter,
  ): Promise<CallResult<Other[M]>> {
    if (this.#closed !== undefined) throw this.#closed
    const [id, response] = [++this.#lastId, Promise.withResolvers<unknown>()]
    this.#send([
      'call',
      id,
      packThreadValue(argument, counter),
      method,
      signal === undefined ? 'none' : signal.aborted ? 'aborted' : 'live',
    ])
    this.#pending.set(id, response)
    const unlisten = whenAborted(signal, () => this.#send(['abort', id, undefined]))
    try {
      return (await response.promise) as CallResult<Other[M]>
    } finally {
      this.#pending.delete(id)
      unlisten()
    }
  }

  /** A call that fails only when the other side has ended, and then no longer matters. Never rejects. */
  async notify<M extends keyof Other & string>(
    method: M,
    argument?: FirstArgument<Other[M]>,
    counter?: ByteCounter,
  ): Promise<void> {
    await this.call(method, argument, undefined, counter).catch(() => undefined)
  }

  /** Rejects all present and later calls. */
  close(error: Error): void {
    this.#closed ??= error
    for (const response of this.#pending.values()) response.reject(error)
    this.#port.close()
  }

  #receive(message: Message): void {
    const [, id, value] = message
    if (message[0] === 'call') void this.#respond(id, message[3], value, message[4])
    else if (message[0] === 'abort') this.#serving.get(id)?.abort()
    else this.#pending.get(id)?.[message[0]](unpackThreadValue(value))
  }

  async #respond(id: number, method: string, argument: unknown, state: SignalState): Promise<void> {
    const controller = state === 'none' ? undefined : new AbortController()
    if (controller !== undefined) this.#serving.set(id, controller)
    if (state === 'aborted') controller?.abort()
    try {
      this.#send(['resolve', id, packThreadValue(await this.run(method, argument, controller?.signal))])
    } catch (error) {
      this.#send(['reject', id, packError(error)])
    }
    this.#serving.delete(id)
  }

  #send(message: Message): void {
    const size = this.#batch.push(message)
    if (size === 1) void Promise.resolve().then(() => this.#flush())
    else if (size === batchMax) this.#flush()
  }

  #flush(): void {
    if (this.#batch.length > 0) this.#port.postMessage(this.#batch)
    this.#batch = []
  }
}

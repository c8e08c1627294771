/** Runs in the app with `thread: true`, and forwards its control API calls and streams to the worker thread that runs skein. */
import { whenAborted } from '../../base/async/abort.js'
import { systemClock, systemRandom } from '../../base/system.js'
import { type ControlCaller, traitsOf, unknownOutcome } from '../../protocol/contract/control.js'
import type { ApiDeps } from '../client/namespace-apis.js'
import { callClockOver } from './call-clock.js'
import { RemoteLease } from './remote-lease.js'
import type { ThreadHandle } from './thread.js'

export class RemoteCaller implements ControlCaller {
  readonly #thread: ThreadHandle
  readonly #readers = new Map<number, (value: unknown) => Promise<void>>()

  constructor(thread: ThreadHandle) {
    this.#thread = thread
    thread.channel.serve({ item: ([id, value]) => this.#readers.get(id)?.(value) })
  }

  get stopping(): AbortSignal {
    return this.#thread.ended
  }

  makeDeps(): Omit<ApiDeps, 'self'> {
    return {
      caller: this,
      clock: systemClock,
      callClock: callClockOver(systemClock, this.stopping),
      random: systemRandom,
      logger: this.#thread.logger,
      task: process.env.SKEIN_TASK,
      openLease: (terms, namespace) => new RemoteLease(this.#thread).open(terms, namespace),
    }
  }

  readonly call: ControlCaller['call'] = async (method, params, { signal, ...head }) => {
    this.stopping.throwIfAborted()
    try {
      return (await this.#thread.channel.call('call', [method, params, head], signal)) as never
    } catch (error) {
      if (error !== this.stopping.reason || traitsOf(method).effect !== 'write') throw error
      throw unknownOutcome(method, head.requestId, error, "skein's thread has exited")
    }
  }

  readonly stream: ControlCaller['stream'] = (method, params, signal, head) =>
    this.read(signal, (id, over) => {
      const ended = this.#thread.channel.call('stream', { id, verb: method, params, head }, over)
      // A resumable stream, such as a watch, ends normally when the peer stops. Any other, such as a backup, must fail if it is
      // cut short.
      return traitsOf(method).cursor?.(params) === undefined ? ended : this.unlessStopped(ended)
    })

  async unlessStopped(ended: Promise<void>): Promise<void> {
    await ended.catch((error: unknown) => {
      if (error !== this.stopping.reason || this.#thread.failure !== undefined) throw error
    })
  }

  /**
   * Yields the items that `ThreadHost.pump` sends from the thread.
   * @param open Starts the stream, and settles when it ends.
   */
  async *read<Item>(
    signal: AbortSignal | undefined,
    open: (id: number, signal: AbortSignal) => Promise<void>,
  ): AsyncGenerator<Item, void> {
    const [id, over] = [this.#thread.nextId(), new AbortController()]
    const waiting: { readonly value: unknown; readonly taken: PromiseWithResolvers<void> }[] = []
    let [woken, isOver] = [Promise.withResolvers<void>(), false]
    this.#readers.set(id, async (value) => {
      const taken = Promise.withResolvers<void>()
      waiting.push({ value, taken })
      woken.resolve()
      if (!over.signal.aborted) await taken.promise
    })
    const cancel = (): void => {
      over.abort()
      for (const { taken } of waiting) taken.resolve()
    }
    const unlisten = whenAborted(signal, cancel)
    const ended = open(id, over.signal)
    void Promise.allSettled([ended]).then(() => {
      this.#readers.delete(id)
      isOver = true
      woken.resolve()
    })
    try {
      while (!over.signal.aborted && (waiting.length > 0 || !isOver)) {
        woken = Promise.withResolvers<void>()
        const next = waiting.shift()
        next?.taken.resolve()
        if (next === undefined) await woken.promise
        else yield next.value as Item
      }
      await ended
    } finally {
      unlisten()
      cancel()
    }
  }
}

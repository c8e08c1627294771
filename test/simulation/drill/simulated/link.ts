/**
 * One end of a simulated connection. A message is a callback that runs at the other end, whose process has the type `Far`. As
 * with TCP, messages stay in order, and are delayed while the network is cut.
 */
import { whenAborted } from '../../../../lib/base/async/abort.js'
import type { Clock } from '../../../../lib/base/clock.js'
import { SkeinError } from '../../../../lib/base/errors.js'
import { noResponseError } from '../../../../lib/overlay/transport/lateness.js'
import type { Evidence } from '../../../../lib/overlay/transport/transport.js'

export interface SimLinkDeps<Far> {
  /** The process at the other end, and its node. */
  readonly far: Far
  readonly node: string
  /** The clock of this end's process. */
  readonly clock: Clock
  /** Carries a message to the other end. */
  carry(arrive: () => void): void
  /** Called when the connection ends. `evidence` is how: for example closed, reset or timed out. */
  ended(evidence: Evidence): void
}

export interface CallOptions {
  readonly deadlineMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

export class Link<Far> {
  readonly #deps: SimLinkDeps<Far>
  readonly #closing = new AbortController()
  readonly #pending = new Set<Pick<PromiseWithResolvers<never>, 'reject'>>()
  readonly #streams = new Set<AbortController>()
  #other: Link<Far> = this
  isUp = true

  static pair<Far>(near: SimLinkDeps<Far>, far: SimLinkDeps<Far>): readonly [Link<Far>, Link<Far>] {
    const [one, other] = [new Link(near), new Link(far)]
    one.#other = other
    other.#other = one
    return [one, other]
  }

  private constructor(deps: SimLinkDeps<Far>) {
    this.#deps = deps
  }

  get closed(): AbortSignal {
    return this.#closing.signal
  }

  send(arrive: (far: Far) => void): void {
    if (this.isUp) this.#deps.carry(() => this.#other.isUp && arrive(this.#deps.far))
  }

  /** Runs `serve` at the other end. */
  async call<T>(serve: (far: Far) => Promise<T>, { deadlineMs, signal }: CallOptions = {}): Promise<T> {
    if (!this.isUp) throw this.#lost()
    const response = Promise.withResolvers<T>()
    const aborted = (): void => response.reject(new SkeinError('ERR_SKEIN_ABORTED', 'the call was aborted', { what: 'call' }))
    const unlisten = signal && whenAborted(signal, aborted)
    const cancel = deadlineMs && this.#deps.clock.after(deadlineMs, () => response.reject(noResponseError('call', deadlineMs)))
    this.#pending.add(response)
    this.send(async (far) => {
      try {
        const value = await serve(far)
        this.#other.send(() => response.resolve(value))
      } catch (error) {
        this.#other.send(() => response.reject(error))
      }
    })
    try {
      return await response.promise
    } finally {
      this.#pending.delete(response)
      unlisten?.()
      if (cancel) cancel()
    }
  }

  /** Reads a stream of the other end. Ends quietly when `signal` aborts. */
  async *stream<T>(serve: (far: Far, signal: AbortSignal) => AsyncIterable<T>, signal?: AbortSignal): AsyncGenerator<T> {
    if (!this.isUp) throw this.#lost()
    const [served, items] = [new AbortController(), [] as T[]]
    let arrival = Promise.withResolvers<void>()
    let end: { readonly error?: unknown } | undefined
    const finish = (input: NonNullable<typeof end>): void => {
      end ??= input
      arrival.resolve()
    }
    const reader = { reject: (error: unknown) => finish({ error }) }
    const unlisten = signal && whenAborted(signal, () => finish({}))
    this.#pending.add(reader)
    this.send(async (far) => {
      this.#other.#streams.add(served)
      try {
        for await (const item of serve(far, served.signal)) this.#other.send(() => items.push(item) && arrival.resolve())
        this.#other.send(() => finish({}))
      } catch (error) {
        this.#other.send(() => finish({ error }))
      } finally {
        this.#other.#streams.delete(served)
      }
    })
    try {
      while (items.length > 0 || end === undefined) {
        if (items.length > 0) yield items.shift() as T
        else await arrival.promise
        arrival = Promise.withResolvers<void>()
      }
      if ('error' in end) throw end.error
    } finally {
      this.#pending.delete(reader)
      unlisten?.()
      this.send(() => served.abort())
    }
  }

  /** This end's process is gone. The other end learns of that after all earlier messages. */
  drop(evidence: Evidence): void {
    this.send(() => this.#other.end(evidence))
    this.isUp = false
  }

  end(evidence: Evidence): void {
    if (!this.isUp) return
    this.isUp = false
    this.#deps.ended(evidence)
    for (const each of this.#pending) each.reject(this.#lost())
    for (const each of [...this.#streams, this.#closing]) each.abort()
  }

  #lost(): SkeinError {
    return new SkeinError('ERR_SKEIN_LINK_LOST', 'the link was lost', { node: this.#deps.node })
  }
}

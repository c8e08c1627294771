/**
 * Coalesces identical reads, so that Docker API requests share one call to the cluster. This limits the load from polling: a
 * waiting `docker` command makes three requests five times a second.
 */
import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'

/**
 * The least time between two calls for one key. It is the most that a request waits, and only if the key was just read. A waiting
 * command reads its service twice in each round, so this also paces its rounds.
 */
const spacingMs = 100

export class SharedReads {
  readonly #clock: Clock
  readonly #stopping: AbortSignal
  /** The keys that were read within `spacingMs`, with the call that follows then. */
  readonly #recent = new Map<string, { readonly over: Promise<unknown>; next?: Promise<unknown> }>()

  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock
    this.#stopping = stopping
  }

  /**
   * The shared call starts after this request, so its result includes every change that had been confirmed by then.
   * @param key Identifies the read. `read` must not use a request's abort signal, because several requests share its result.
   */
  get<T>(key: string, read: () => Promise<T>): Promise<T> {
    const recent = this.#recent.get(key)
    if (recent === undefined) return this.#begin(key, read)
    recent.next ??= recent.over.then(() => this.#begin(key, read))
    return recent.next as Promise<T>
  }

  #begin<T>(key: string, read: () => Promise<T>): Promise<T> {
    const over = pause(this.#clock, spacingMs, this.#stopping).then(() => {
      if (this.#recent.get(key)?.next === undefined) this.#recent.delete(key)
    })
    this.#recent.set(key, { over })
    return read()
  }
}

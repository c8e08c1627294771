import type { Clock } from '../../base/clock.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'

interface Timer {
  atMs: number
  readonly order: number
  readonly periodMs: number | undefined
  readonly callback: () => void
}

/** A clock that moves only when a test advances it. Timers fire in order of due time, then of creation. */
export class ManualClock implements Clock {
  #nowMs = 0
  #timersCreated = 0
  readonly #wallStartMs: number
  readonly #timers = new Set<Timer>()

  constructor(options: { readonly wallStartMs?: number | undefined } = {}) {
    warnOfUnknownOptions('ManualClock', options, ['wallStartMs'])
    this.#wallStartMs = options.wallStartMs ?? 1_000_000
  }

  now(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#wallStartMs + this.#nowMs
  }

  after(delayMs: number, callback: () => void): () => void {
    return this.#add({ atMs: this.#nowMs + Math.max(0, delayMs), order: this.#timersCreated++, periodMs: undefined, callback })
  }

  every(periodMs: number, callback: () => void): () => void {
    return this.#add({ atMs: this.#nowMs + periodMs, order: this.#timersCreated++, periodMs, callback })
  }

  /** The number of pending timers, for leak checks. */
  get pending(): number {
    return this.#timers.size
  }

  /** Advances the clock by `byMs`, and fires each timer at its due time. */
  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs
    for (let timer = this.#next(endMs); timer !== undefined; timer = this.#next(endMs)) {
      this.#nowMs = Math.max(this.#nowMs, timer.atMs)
      this.#run(timer)
    }
    this.#nowMs = endMs
  }

  /** Jumps ahead by `byMs`, like a stalled process. All timers that became due fire late. */
  stall(byMs: number): void {
    this.#nowMs += byMs
    const endMs = this.#nowMs
    for (let timer = this.#next(endMs); timer !== undefined; timer = this.#next(endMs)) this.#run(timer)
  }

  #run(timer: Timer): void {
    if (timer.periodMs === undefined) this.#timers.delete(timer)
    else timer.atMs = this.#nowMs + timer.periodMs
    timer.callback()
  }

  #next(endMs: number): Timer | undefined {
    let first: Timer | undefined
    for (const timer of this.#timers) {
      if (timer.atMs > endMs) continue
      if (first === undefined || timer.atMs < first.atMs || (timer.atMs === first.atMs && timer.order < first.order))
        first = timer
    }
    return first
  }

  #add(timer: Timer): () => void {
    this.#timers.add(timer)
    return () => this.#timers.delete(timer)
  }
}

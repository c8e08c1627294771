/**
 * The jobs that a queue worker holds under one lease without having a slot for them, oldest first. Their handlers have not been
 * called, so their time limits do not run, and handing them back costs no attempt.
 */
import type { Clock } from '../../base/clock.js'
import type { AttemptOutcome, JobAttempt } from './attempt.js'

/**
 * If none of the jobs has started for this long, all are handed back. Other workers may be idle, and a running handler may even
 * be waiting for one of them.
 */
const stallMs = 1_000

export class PrefetchedJobs {
  readonly #clock: Clock
  readonly #waiting = new Set<JobAttempt>()
  /**
   * Repeated attempts that have ended, and keep their slots until that is stored. Their jobs may have lost workers before, and
   * must not become dead because the next job crashes the process.
   */
  readonly #unreported = new Set<JobAttempt>()
  #isAllowed = false
  #isStalled = false
  #movedAtMs = 0
  #cancelTimer: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#waiting.size
  }

  /** Whether it accepts jobs. After a stall, it does so again once a handler has ended. */
  get isOpen(): boolean {
    return this.#isAllowed && !this.#isStalled
  }

  allow(isAllowed: boolean): void {
    this.#isAllowed = isAllowed
    if (!isAllowed) this.#handBack()
  }

  /** Hands the job back if prefetching has ended since it was requested. */
  add(attempt: JobAttempt): void {
    if (!this.isOpen) attempt.withdraw()
    else if (this.#waiting.add(attempt).size === 1) {
      this.#movedAtMs = this.#clock.now()
      this.#watch(stallMs)
    }
  }

  /** Removes the jobs that can start, given that many slots without a running handler. */
  take(slots: number): readonly JobAttempt[] {
    const count = this.isOpen ? slots - this.#unreported.size : 0
    if (count <= 0) return []
    const attempts = this.#waiting.values().take(count).toArray()
    for (const attempt of attempts) this.#remove(attempt)
    this.#movedAtMs = this.#clock.now()
    return attempts
  }

  /** Call when any attempt of the session has ended. */
  ended(attempt: JobAttempt, { outcome }: AttemptOutcome): void {
    this.#remove(attempt)
    if (outcome === 'unstarted') return
    this.#isStalled = false
    // `taken[2]` counts the job's attempts.
    if (attempt.taken[2] > 1) this.#unreported.add(attempt)
  }

  /** Call when the leader has stored an attempt's outcome. */
  reported(attempt: JobAttempt): void {
    this.#unreported.delete(attempt)
  }

  #remove(attempt: JobAttempt): void {
    if (this.#waiting.delete(attempt) && this.#waiting.size === 0) this.#cancelTimer?.()
  }

  #watch(delayMs: number): void {
    this.#cancelTimer = this.#clock.after(delayMs, () => {
      const leftMs = this.#movedAtMs + stallMs - this.#clock.now()
      if (leftMs >= 1) return this.#watch(leftMs)
      this.#isStalled = true
      this.#handBack()
    })
  }

  #handBack(): void {
    for (const attempt of this.#waiting) attempt.withdraw()
  }
}

import type { Clock } from '../../base/clock.js'

/** Scanning or syncing a large volume shows no progress for a few minutes. */
const stuckAfterMs = 300_000

/** Remembers when long work last made progress, so that a problem finder can list the work that hangs. */
export class WorkProgress {
  readonly #clock: Clock
  readonly #running = new Map<string, { steps: number; progressAtMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Runs one step of the work with this id. The end of a step counts as progress, and so does each call of `progressed`. */
  async track<T>(id: string, step: (progressed: () => void) => Promise<T>): Promise<T> {
    const work = this.#running.get(id) ?? { steps: 0, progressAtMs: this.#clock.now() }
    const progressed = (): void => {
      work.progressAtMs = this.#clock.now()
    }
    this.#running.set(id, work)
    work.steps++
    try {
      return await step(progressed)
    } finally {
      progressed()
      if (--work.steps === 0) this.#running.delete(id)
    }
  }

  /** The work that has made no progress for too long, with the time since its last. */
  stuck(): readonly { readonly id: string; readonly forMs: number }[] {
    const all = Array.from(this.#running, ([id, { progressAtMs }]) => ({ id, forMs: this.#clock.now() - progressAtMs }))
    return all.filter(({ forMs }) => forMs >= stuckAfterMs)
  }
}

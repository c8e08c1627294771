import type { Clock } from '../../../base/clock.js'

/** Covers the time between a backup's last poll and the start of its own snapshot. */
const claimMs = 5_000

/**
 * The volumes for which an off-site backup is waiting. Their next scheduled snapshot is held back, because a snapshot that outlasts
 * its interval is otherwise followed by the next one at once. Claims expire, so a backup that has failed blocks nothing.
 */
export class WaitingBackups {
  readonly #clock: Pick<Clock, 'now'>
  readonly #untilMs = new Map<string, number>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  claim(names: readonly string[]): void {
    for (const name of this.#untilMs.keys()) if (!this.has(name)) this.#untilMs.delete(name)
    for (const name of names) this.#untilMs.set(name, this.#clock.now() + claimMs)
  }

  readonly has = (name: string): boolean => this.#clock.now() < (this.#untilMs.get(name) ?? Number.NEGATIVE_INFINITY)
}

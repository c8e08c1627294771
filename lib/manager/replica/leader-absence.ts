import type { Clock } from '../../base/clock.js'
import { Rounds } from '../../base/rounds.js'

/** So many looks in a row without a leader are an absence. Looks are counted, not time: while this process stood still nobody was absent. */
const looksMax = 5

/** Tells whoever serves from this manager's own tables when it has had no leader for so long that they may be old. */
export class LeaderAbsence {
  readonly #looks: Rounds
  readonly #isLed: () => boolean

  /** @param waitMs how long there must have been no leader: several elections */
  constructor(clock: Clock, waitMs: number, isLed: () => boolean) {
    this.#looks = new Rounds(clock, waitMs / looksMax)
    this.#isLed = isLed
  }

  /** Calls `act` when there has been no leader from now on, or from later on, for that long; returns how to end that. */
  observe(act: () => void): () => void {
    let missed = 0
    const stop = this.#looks.add(() => {
      missed = this.#isLed() ? 0 : missed + 1
      if (missed <= looksMax) return
      stop()
      act()
    })
    return stop
  }
}

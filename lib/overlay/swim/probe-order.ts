import { type Random, randomBelow } from '../../base/random.js'

/**
 * The order in which the SWIM failure detector probes members, as positions in the member table. Each position comes up once per
 * round, in a new random order, so no member waits longer than two rounds. The shuffle is lazy, so a round of 10,000 costs only
 * what was drawn. A position that is added during a round is as likely to come next as any other that remains.
 * @see SWIM §4.3
 */
export class ProbeOrder {
  readonly #random: Random
  /** A sparse Fisher–Yates array that stores only the swapped entries. */
  readonly #moved = new Map<number, number>()
  #drawn = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** The next of `size` positions; undefined when there are none. */
  next(size: number): number | undefined {
    if (size === 0) return undefined
    if (this.#drawn >= size) {
      this.#drawn = 0
      this.#moved.clear()
    }
    const at = this.#drawn++
    const other = at + randomBelow(this.#random, size - at)
    const position = this.#moved.get(other) ?? other
    this.#moved.set(other, this.#moved.get(at) ?? at)
    this.#moved.delete(at)
    return position
  }
}

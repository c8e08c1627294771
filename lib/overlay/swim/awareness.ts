/** Worst score: everything takes nine times as long. */
const scoreMax = 8

/**
 * The SWIM failure detector's score for its own health, where 0 is healthy. Signs that our own probes are unreliable raise the
 * score, and successful probes lower it. Timeouts are multiplied by score + 1, so that a slow node does not accuse healthy ones.
 * @see Lifeguard (arXiv 1707.00788) §IV-A
 */
export class Awareness {
  #score = 0

  get score(): number {
    return this.#score
  }

  add(change: number): void {
    this.#score = Math.min(scoreMax, Math.max(0, this.#score + change))
  }

  scale(durationMs: number): number {
    return durationMs * (this.#score + 1)
  }

  /** The duration as scaled by the worst score. */
  longest(durationMs: number): number {
    return durationMs * (scoreMax + 1)
  }
}

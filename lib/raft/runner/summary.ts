/** Count, sum and maximum of a series. The metric's name gives the unit. */
export type Summary = Readonly<Record<'count' | 'sum' | 'max', number>>

/** Collects a summary since the runner was opened. */
export class SummaryCollector {
  #count = 0
  #sum = 0
  #max = 0

  add(value: number): void {
    this.#count++
    this.#sum += value
    if (value > this.#max) this.#max = value
  }

  get summary(): Summary {
    return { count: this.#count, sum: this.#sum, max: this.#max }
  }
}

/** The map is not swept below this size. */
const sweepMin = 64

/**
 * Records when each peer known to the failure detector (a member) entered its current state, such as alive or suspect. Unknown
 * members are swept out whenever the map has doubled.
 */
export class StateTimes<State> {
  readonly #isKnown: (id: string) => boolean
  readonly #since = new Map<string, { readonly state: State; readonly atMs: number }>()
  #sweepAt = sweepMin

  constructor(isKnown: (id: string) => boolean) {
    this.#isKnown = isKnown
  }

  get size(): number {
    return this.#since.size
  }

  /** When the member entered `state`. Returns `nowMs` if the state differs from the previous call. */
  sinceMs(id: string, state: State, nowMs: number): number {
    const known = this.#since.get(id)
    if (known?.state === state) return known.atMs
    this.#since.set(id, { state, atMs: nowMs })
    if (this.#since.size > this.#sweepAt) this.#sweep()
    return nowMs
  }

  forget(id: string): void {
    this.#since.delete(id)
  }

  #sweep(): void {
    for (const id of this.#since.keys()) if (!this.#isKnown(id)) this.#since.delete(id)
    this.#sweepAt = Math.max(sweepMin, 2 * this.#since.size)
  }
}

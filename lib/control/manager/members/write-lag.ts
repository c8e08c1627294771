/** Tracks, on the Raft leader, how long each member took to store the latest write. Pure. */

export interface LogSight {
  readonly term: number
  readonly lastIndex: number
  /** By Raft id, for every member: the highest log index that it has stored. */
  readonly progress: ReadonlyMap<number, { readonly match: number }>
}

interface Lag {
  /** The write that the member is timed on. */
  index: number
  /** When that write was first seen. Undefined once the member has stored it. */
  sinceMs?: number | undefined
  isSlow: boolean
}

export class WriteLag {
  readonly #limitMs: number
  readonly #members = new Map<number, Lag>()
  #term = 0

  constructor(limitMs: number) {
    this.#limitMs = limitMs
  }

  /** Call at least twice within the limit. */
  update({ term, lastIndex, progress }: LogSight, nowMs: number): void {
    for (const id of this.#members.keys()) if (term !== this.#term || !progress.has(id)) this.#members.delete(id)
    this.#term = term
    for (const [id, { match }] of progress) {
      const lag = this.#members.getOrInsert(id, { index: 0, isSlow: false })
      if (lag.sinceMs !== undefined) {
        const isLate = nowMs - lag.sinceMs >= this.#limitMs
        if (isLate || match >= lag.index) lag.isSlow = isLate
        if (match < lag.index) continue
      } else if (match > lag.index) lag.isSlow = false // it has stored a write between two updates
      lag.index = lastIndex
      lag.sinceMs = match < lastIndex ? nowMs : undefined
    }
  }

  /** A member stays slow until it stores a write within the limit. */
  isSlow(id: number): boolean {
    return this.#members.get(id)?.isSlow ?? false
  }
}

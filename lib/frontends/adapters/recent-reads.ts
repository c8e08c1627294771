/** Remembers what was recently read from each key, within a fixed amount of memory. */

/** The size of each of the two generations. */
const generationBytes = 2 * 1024 * 1024
/** Counted for each entry, besides its own size. */
const entryBytes = 512

export class RecentReads<Value> {
  #newer = new Map<string, Value>()
  #older = new Map<string, Value>()
  #newerBytes = 0

  /** When the newer generation is full, the older one is forgotten. */
  add(key: string, value: Value, sizeBytes: number): void {
    this.#older.delete(key)
    this.#newerBytes += entryBytes + sizeBytes
    if (this.#newerBytes > generationBytes)
      [this.#older, this.#newer, this.#newerBytes] = [this.#newer, new Map(), entryBytes + sizeBytes]
    this.#newer.set(key, value)
  }

  /** Returns the value, and forgets it. */
  take(key: string): Value | undefined {
    const value = this.#newer.get(key) ?? this.#older.get(key)
    this.#newer.delete(key)
    this.#older.delete(key)
    return value
  }
}

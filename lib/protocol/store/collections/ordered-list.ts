/**
 * A sorted list, stored in chunks so that an insert or delete shifts only one chunk. It orders items with a comparison function.
 * Unlike `SortedTable` it needs no keys, so an item costs eight bytes.
 */

/** Larger chunks make each write slower; smaller chunks lengthen the chunk list. */
const chunkItemsMax = 256

export class OrderedList<Item extends Key, Key = Item> {
  readonly #compare: (a: Key, b: Key) => number
  /** No chunk is empty. */
  readonly #chunks: Item[][] = []
  #size = 0

  /** @param compare Must never return 0 for two different items. */
  constructor(compare: (a: Key, b: Key) => number) {
    this.#compare = compare
  }

  get size(): number {
    return this.#size
  }

  get first(): Item | undefined {
    return this.#chunks[0]?.[0]
  }

  add(item: Item): void {
    this.#size++
    const last = this.#chunks.at(-1)
    if (last === undefined || this.#compare(last[last.length - 1] as Item, item) < 0) {
      if (last === undefined || last.length >= chunkItemsMax) this.#chunks.push([item])
      else last.push(item)
      return
    }
    const at = this.#chunkOf(item)
    const chunk = this.#chunks[at] as Item[]
    chunk.splice(this.#indexIn(chunk, item), 0, item)
    if (chunk.length > chunkItemsMax) this.#chunks.splice(at + 1, 0, chunk.splice(chunkItemsMax / 2))
  }

  /** The item must be in the list. */
  delete(item: Item): void {
    this.#size--
    const at = item === this.first ? 0 : this.#chunkOf(item)
    const chunk = this.#chunks[at] as Item[]
    if (chunk[0] === item) chunk.shift()
    else chunk.splice(this.#indexIn(chunk, item), 1)
    if (chunk.length === 0) this.#chunks.splice(at, 1)
  }

  /** A copy of at most `count` items, from the first that is not before `key`. */
  slice(count: number, key?: Key): Item[] {
    const items: Item[] = []
    const first = key === undefined ? 0 : this.#chunkOf(key)
    for (let at = first; at < this.#chunks.length && items.length < count; at++) {
      const chunk = this.#chunks[at] as Item[]
      const from = at === first && key !== undefined ? this.#indexIn(chunk, key) : 0
      items.push(...chunk.slice(from, from + count - items.length))
    }
    return items
  }

  /** The first chunk whose last item is not before `key`. */
  #chunkOf(key: Key): number {
    let low = 0
    for (let high = this.#chunks.length; low < high;) {
      const middle = (low + high) >>> 1
      const chunk = this.#chunks[middle] as Item[]
      if (this.#compare(chunk[chunk.length - 1] as Item, key) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  #indexIn(chunk: readonly Item[], key: Key): number {
    let low = 0
    for (let high = chunk.length; low < high;) {
      const middle = (low + high) >>> 1
      if (this.#compare(chunk[middle] as Item, key) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}

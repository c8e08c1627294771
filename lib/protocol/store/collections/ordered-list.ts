/** Items in the order of a comparison, in chunks. Unlike `SortedTable` it needs no keys, so an item costs eight bytes. Pure. */

/** Larger chunks make each write slower; smaller chunks lengthen the chunk list. */
const chunkItemsMax = 256

export class OrderedList<Item extends Place, Place = Item> {
  readonly #compare: (a: Place, b: Place) => number
  /** No chunk is empty. */
  readonly #chunks: Item[][] = []
  #size = 0

  /** @param compare Must tell all items apart. */
  constructor(compare: (a: Place, b: Place) => number) {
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
    chunk.splice(this.#placeIn(chunk, item), 0, item)
    if (chunk.length > chunkItemsMax) this.#chunks.splice(at + 1, 0, chunk.splice(chunkItemsMax / 2))
  }

  /** The item must be in the list. */
  delete(item: Item): void {
    this.#size--
    const at = item === this.first ? 0 : this.#chunkOf(item)
    const chunk = this.#chunks[at] as Item[]
    if (chunk[0] === item) chunk.shift()
    else chunk.splice(this.#placeIn(chunk, item), 1)
    if (chunk.length === 0) this.#chunks.splice(at, 1)
  }

  /** A copy of at most `count` items, from the first that is not before `place`. */
  slice(count: number, place?: Place): Item[] {
    const items: Item[] = []
    const first = place === undefined ? 0 : this.#chunkOf(place)
    for (let at = first; at < this.#chunks.length && items.length < count; at++) {
      const chunk = this.#chunks[at] as Item[]
      const from = at === first && place !== undefined ? this.#placeIn(chunk, place) : 0
      items.push(...chunk.slice(from, from + count - items.length))
    }
    return items
  }

  /** The first chunk whose last item is not before `place`. */
  #chunkOf(place: Place): number {
    let low = 0
    for (let high = this.#chunks.length; low < high; ) {
      const middle = (low + high) >>> 1
      const chunk = this.#chunks[middle] as Item[]
      if (this.#compare(chunk[chunk.length - 1] as Item, place) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  #placeIn(chunk: readonly Item[], place: Place): number {
    let low = 0
    for (let high = chunk.length; low < high; ) {
      const middle = (low + high) >>> 1
      if (this.#compare(chunk[middle] as Item, place) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}

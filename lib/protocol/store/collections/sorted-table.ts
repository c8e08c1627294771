/**
 * A map that iterates in ascending key order (UTF-16 code units: the same on every machine). Pure.
 *
 * Keys are stored in chunks, so an insert or delete shifts only one chunk. Chunks are copied on write, so an iterator sees the
 * table as it was when the iterator was created.
 */

export class SortedTable<T> {
  readonly #items = new Map<string, T>()
  /** Keys ascend within and across chunks. No chunk is empty. */
  #chunks: Chunk<T>[] = []
  /** Iterators may hold chunks of an older age, and the chunk list while `#isRead` is set. Copy these before a write. */
  #age = 0
  #isRead = false

  get size(): number {
    return this.#items.size
  }

  get(key: string): T | undefined {
    return this.#items.get(key)
  }

  set(key: string, item: T): void {
    const sizeBefore = this.#items.size
    const isNew = this.#items.set(key, item).size > sizeBefore
    // A key greater than all others goes into the last chunk.
    const at = Math.min(chunkOf(this.#chunks, key), this.#chunks.length - 1)
    if (at === -1) {
      this.#replace(0, 0, { keys: [key], items: [item], age: this.#age })
      return
    }
    const chunk = this.#writableChunk(at)
    const position = firstFrom(chunk.keys, key)
    if (!isNew) {
      chunk.items[position] = item
      return
    }
    chunk.keys.splice(position, 0, key)
    chunk.items.splice(position, 0, item)
    if (chunk.keys.length <= chunkKeysMax) return
    // Split at the end when keys arrive in order, which leaves full chunks. Otherwise split in the middle.
    const cut = position === chunkKeysMax ? chunkKeysMax : chunkKeysMax / 2
    this.#replace(at + 1, 0, { keys: chunk.keys.splice(cut), items: chunk.items.splice(cut), age: this.#age })
  }

  delete(key: string): void {
    if (!this.#items.delete(key)) return
    const at = chunkOf(this.#chunks, key)
    const chunk = this.#writableChunk(at)
    const position = firstFrom(chunk.keys, key)
    chunk.keys.splice(position, 1)
    chunk.items.splice(position, 1)
    if (chunk.keys.length === 0) this.#replace(at, 1)
  }

  /** Undefined deletes the key. */
  put(key: string, item: T | undefined): void {
    if (item === undefined) this.delete(key)
    else this.set(key, item)
  }

  /** The entries as rows of the store. */
  rows<Kind>(kind: Kind): Generator<{ readonly kind: Kind; readonly key: string; readonly record: T }> {
    return entriesOf(this.#read(), (chunk, position) => ({
      kind,
      key: chunk.keys[position] as string,
      record: itemAt(chunk, position),
    }))
  }

  keys(): Generator<string> {
    return entriesOf(this.#read(), ({ keys }, position) => keys[position] as string)
  }

  values(): Generator<T> {
    return entriesOf(this.#read(), itemAt<T>)
  }

  /** Items whose key starts with `prefix`, in order. @param after only those past this key */
  valuesWithPrefix(prefix: string, after = ''): Generator<T> {
    return withPrefix(this.#read(), prefix, after)
  }

  #read(): readonly Chunk<T>[] {
    this.#age++
    this.#isRead = true
    return this.#chunks
  }

  #writableChunk(at: number): Chunk<T> {
    const chunk = this.#chunks[at] as Chunk<T>
    if (chunk.age === this.#age) return chunk
    const copy = { keys: [...chunk.keys], items: [...chunk.items], age: this.#age }
    this.#replace(at, 1, copy)
    return copy
  }

  #replace(at: number, count: number, ...chunks: readonly Chunk<T>[]): void {
    if (this.#isRead) this.#chunks = [...this.#chunks]
    this.#isRead = false
    this.#chunks.splice(at, count, ...chunks)
  }
}

interface Chunk<T> {
  readonly keys: string[]
  /** items[i] belongs to keys[i]. */
  readonly items: T[]
  readonly age: number
}

/** Larger chunks make each write slower; smaller chunks lengthen the chunk list. Sizes from 64 to 512 perform about the same. */
const chunkKeysMax = 256

function itemAt<T>({ items }: Chunk<T>, position: number): T {
  return items[position] as T
}

function* entriesOf<T, Entry>(
  chunks: readonly Chunk<T>[],
  entryAt: (chunk: Chunk<T>, position: number) => Entry,
): Generator<Entry> {
  for (const chunk of chunks) for (let position = 0; position < chunk.keys.length; position++) yield entryAt(chunk, position)
}

function* withPrefix<T>(chunks: readonly Chunk<T>[], prefix: string, after: string): Generator<T> {
  const start = after > prefix ? after : prefix
  const first = chunkOf(chunks, start)
  for (let at = first; at < chunks.length; at++) {
    const chunk = chunks[at] as Chunk<T>
    for (let position = at === first ? firstFrom(chunk.keys, start) : 0; position < chunk.keys.length; position++) {
      const key = chunk.keys[position] as string
      if (!key.startsWith(prefix)) return
      if (after === '' || key !== after) yield itemAt(chunk, position)
    }
  }
}

/** The index of the first chunk whose last key is at least `key`. */
function chunkOf<T>(chunks: readonly Chunk<T>[], key: string): number {
  return firstWhere(chunks.length, (at) => {
    const { keys } = chunks[at] as Chunk<T>
    return (keys[keys.length - 1] as string) >= key
  })
}

/** The index of the first key that is at least `key`. */
function firstFrom(keys: readonly string[], key: string): number {
  return firstWhere(keys.length, (at) => (keys[at] as string) >= key)
}

/** Binary search for the first index below `count` where the monotonic predicate holds. Returns `count` if it never holds. */
function firstWhere(count: number, holds: (at: number) => boolean): number {
  if (count === 0 || !holds(count - 1)) return count // a snapshot brings its keys in order
  let low = 0
  let high = count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) high = middle
    else low = middle + 1
  }
  return low
}

export interface SortedSource<T> {
  readonly items: AsyncIterable<T>
  /** No item is smaller than this, so the source stays closed until the merge gets there. */
  readonly from?: number | undefined
}

/**
 * Merges ascending streams, and holds one item of each. Of equal items, those of the earlier source come first. Every source keeps
 * its own order, even where it does not ascend.
 */
export async function* mergeSorted<T>(sources: readonly SortedSource<T>[], keyOf: (item: T) => number): AsyncGenerator<T> {
  // In descending order, so that the next one is at the end.
  const heads = sources
    .map(({ items, from = -Infinity }, rank) => ({ iterator: items[Symbol.asyncIterator](), key: from, rank, next: [] as T[] }))
    .sort((a, b) => b.key - a.key || b.rank - a.rank)
  try {
    for (let head = heads.at(-1); head !== undefined; head = heads.at(-1)) {
      for (const item of head.next) yield item
      const result = await head.iterator.next()
      heads.pop()
      if (result.done) continue
      const key = keyOf(result.value)
      const { rank } = head
      head.key = key
      head.next = [result.value]
      const at = heads.findLastIndex((each) => each.key > key || (each.key === key && each.rank > rank))
      heads.splice(at + 1, 0, head)
    }
  } finally {
    await Promise.all(heads.map(async ({ iterator }) => await iterator.return?.()))
  }
}

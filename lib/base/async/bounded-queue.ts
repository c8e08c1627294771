import { assert } from '../assert.js'

/** What happens to a push when the queue is full: the newest is refused, or the oldest is dropped. */
export type OverflowPolicy = 'refuse' | 'drop-oldest'

/** A bounded FIFO queue. `push` returns whether the item was kept, and `dropped` counts the lost items. */
export class BoundedQueue<T> {
  readonly #limit: number
  readonly #overflow: OverflowPolicy
  #items: T[] = []
  #head = 0
  dropped = 0

  constructor(limit: number, overflow: OverflowPolicy) {
    assert(Number.isInteger(limit) && limit > 0, 'a queue holds at least one item')
    this.#limit = limit
    this.#overflow = overflow
  }

  get size(): number {
    return this.#items.length - this.#head
  }

  peek(): T | undefined {
    return this.#items[this.#head]
  }

  push(item: T): boolean {
    if (this.size >= this.#limit) {
      this.dropped++
      if (this.#overflow === 'refuse') return false
      this.shift()
    }
    this.#items.push(item)
    return true
  }

  shift(): T | undefined {
    if (this.size === 0) return undefined
    const item = this.#items[this.#head++]
    // Compacting at half keeps `shift` amortised O(1) and releases the consumed items.
    if (this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head)
      this.#head = 0
    }
    return item
  }

  /** Takes everything, oldest first. */
  drain(): T[] {
    const items = this.#items.slice(this.#head)
    this.#items = []
    this.#head = 0
    return items
  }
}

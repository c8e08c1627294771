/** A bounded queue with several writers and one reader. Writers wait while the queue is full. */
export class Channel<T> implements AsyncIterable<T> {
  readonly #limit: number
  readonly #sizeOf: (item: T) => number
  #items: T[] = []
  #size = 0
  #ended = false
  #filled: PromiseWithResolvers<void> = Promise.withResolvers<void>()
  #drained: PromiseWithResolvers<void> = Promise.withResolvers<void>()

  constructor(limit: number, sizeOf: (item: T) => number) {
    this.#limit = limit
    this.#sizeOf = sizeOf
  }

  async push(item: T): Promise<void> {
    while (this.#size >= this.#limit && !this.#ended) await this.#drained.promise
    if (this.#ended) return
    this.#items.push(item)
    this.#size += this.#sizeOf(item)
    this.#filled.resolve()
  }

  end(): void {
    this.#ended = true
    this.#filled.resolve()
    this.#drained.resolve()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    for (;;) {
      const items = this.#items
      this.#items = []
      this.#size = 0
      this.#drained.resolve()
      this.#drained = Promise.withResolvers<void>()
      yield* items
      if (this.#items.length > 0) continue
      if (this.#ended) return
      this.#filled = Promise.withResolvers<void>()
      await this.#filled.promise
    }
  }
}

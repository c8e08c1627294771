import { whenAborted } from '../../../base/async/abort.js'

/**
 * The leader's end of a stream to a queue's worker or subscriber. Each `poke` makes it compute and send an item. Pokes that
 * arrive before the reader has caught up are coalesced.
 */
export class WakeFeed {
  #isPoked = false
  #isOver = false
  #wake: (() => void) | undefined

  poke(): void {
    this.#isPoked = true
    this.#wake?.()
  }

  end(): void {
    this.#isOver = true
    this.#wake?.()
  }

  /** @param release Must be idempotent. It also runs on abort, because an abandoned generator never reaches `finally`. */
  async *read<Item>(signal: AbortSignal | undefined, item: () => Item, release: () => void): AsyncGenerator<Item> {
    const unlisten = whenAborted(signal, () => {
      this.end()
      release()
    })
    try {
      while (!this.#isOver) {
        if (this.#isPoked) {
          this.#isPoked = false
          yield item()
          continue
        }
        const woken = Promise.withResolvers<void>()
        this.#wake = woken.resolve
        await woken.promise
      }
    } finally {
      unlisten()
      release()
    }
  }
}

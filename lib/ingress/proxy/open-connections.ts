import type { Duplex } from 'node:stream'
import { type Deferred, deferred } from '../../base/deferred.js'

/** A set of open connections that can be waited for. */
export class OpenConnections {
  readonly #open = new Set<Duplex>()
  #emptied: Deferred<void> | undefined

  get size(): number {
    return this.#open.size
  }

  add(stream: Duplex): void {
    this.#open.add(stream)
    stream.on('close', () => {
      this.#open.delete(stream)
      if (this.#open.size > 0) return
      this.#emptied?.resolve()
      this.#emptied = undefined
    })
  }

  async closed(): Promise<void> {
    if (this.#open.size === 0) return
    this.#emptied ??= deferred()
    await this.#emptied.promise
  }

  destroy(): void {
    for (const stream of this.#open) stream.destroy()
  }
}

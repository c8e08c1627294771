import type { EventEmitter } from 'node:events'

/** Connections or responses, each with some metadata, until they emit `close`. */
export class OpenConnections<Info> {
  /**
   * Each entry is emptied at its end. V8 keeps the outgrown tables of a busy set until a full collection, and through them it
   * would keep nearly every finished request.
   */
  readonly #open = new Set<Info[]>()
  #emptied: PromiseWithResolvers<void> | undefined
  #emptiedAtMs = Number.NEGATIVE_INFINITY

  /** For how long no connection has been open. */
  get idleMs(): number {
    return this.#open.size > 0 ? 0 : performance.now() - this.#emptiedAtMs
  }

  get size(): number {
    return this.#open.size
  }

  add(connection: EventEmitter, info: Info): void {
    const entry = [info]
    this.#open.add(entry)
    connection.on('close', () => {
      this.#open.delete(entry)
      entry.pop()
      if (this.#open.size > 0) return
      this.#emptiedAtMs = performance.now()
      this.#emptied?.resolve()
      this.#emptied = undefined
    })
  }

  all(): readonly Info[] {
    return [...this.#open].flat()
  }

  /** Resolves when the last connection closes, or after `timeoutMs`. */
  async emptied(timeoutMs: number): Promise<void> {
    this.#emptied ??= Promise.withResolvers<void>()
    const emptied = this.#emptied
    const timer = setTimeout(() => {
      if (this.#emptied === emptied) this.#emptied = undefined
      emptied.resolve()
    }, timeoutMs)
    await emptied.promise
    clearTimeout(timer)
  }
}

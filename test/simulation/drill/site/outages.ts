/**
 * Causes outages of a server, such as the registry of the drill (the chaos test). Stops, starts and the drill's own calls to the
 * server are serialised.
 */

export interface Server {
  /** Resolves when the server answers. */
  start(): Promise<void>
  stop(): Promise<void>
}

export class Outages {
  readonly #server: Server
  readonly #open = new Set<Promise<void>>()
  #stops = 0
  #queueTail: Promise<unknown> = Promise.resolve()

  constructor(server: Server) {
    this.#server = server
  }

  /** Stops the server until `outage` has resolved, and until the end of other outages. */
  during(outage: () => Promise<unknown>): Promise<void> {
    const played = this.#play(outage).finally(() => this.#open.delete(played))
    this.#open.add(played)
    return played
  }

  /** Runs `work` while the server answers: after the outages that have begun, and before later outages. */
  async between<T>(work: () => Promise<T>): Promise<T> {
    while (this.#open.size > 0) await Promise.all(this.#open)
    return await this.#serially(work)
  }

  async #play(outage: () => Promise<unknown>): Promise<void> {
    await this.#serially(async () => this.#stops++ === 0 && this.#server.stop())
    await outage()
    await this.#serially(async () => --this.#stops === 0 && this.#server.start())
  }

  #serially<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queueTail.then(work)
    this.#queueTail = Promise.allSettled([result])
    return result
  }
}

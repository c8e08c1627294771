/**
 * The proxy's active holds. A hold, requested by the leader, makes a service's new requests and connections wait until it is
 * lifted or expires.
 */
export class TrafficHolds {
  readonly #held = new Map<
    string,
    { readonly ended: PromiseWithResolvers<void>; readonly timer: NodeJS.Timeout; readonly untilMs: number }
  >()
  readonly #observers = new Set<(service: string) => void>()

  onBegin(observer: (service: string) => void): void {
    this.#observers.add(observer)
  }

  /** Replaces the service's hold. With a `forMs` of 0, the waiting clients go on at once. */
  set(service: string, forMs: number): void {
    const { ended = Promise.withResolvers<void>(), timer } = this.#held.get(service) ?? {}
    clearTimeout(timer)
    this.#held.delete(service)
    if (forMs === 0) ended.resolve()
    else
      this.#held.set(service, {
        ended,
        untilMs: performance.now() + forMs,
        timer: setTimeout(() => this.set(service, 0), forMs).unref(),
      })
    if (forMs > 0) for (const observer of this.#observers) observer(service)
  }

  /** The time that is left, by service. */
  remainingMs(): ReadonlyMap<string, number> {
    return new Map([...this.#held].map(([service, { untilMs }]) => [service, Math.max(1, untilMs - performance.now())]))
  }

  has(service: string): boolean {
    return this.#held.has(service)
  }

  /** @throws {Error} if the hold was renewed and outlasts `timeoutMs` */
  wait(service: string, timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('the service is still held')), timeoutMs).unref()
      void Promise.resolve(this.#held.get(service)?.ended.promise).then(() => {
        clearTimeout(timer)
        resolve()
      })
    })
  }
}

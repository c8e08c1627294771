/** Waits that can be given up. They cost far less than an `AbortSignal` with listeners, which matters on hot paths. */
export class Waits {
  readonly #rejecters = new Set<(reason: unknown) => void>()
  #end: { readonly reason: unknown } | undefined

  /** Rejects the current waits, and all later ones. Only the first call counts. */
  abort(reason: unknown): void {
    if (this.#end !== undefined) return
    this.#end = { reason }
    for (const reject of this.#rejecters) reject(reason)
  }

  throwIfAborted(): void {
    if (this.#end !== undefined) throw this.#end.reason
  }

  /** Settles like `work`, unless `abort` comes first. The work is not cancelled. */
  for<T>(work: Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    if (this.#end === undefined) this.#rejecters.add(reject)
    else reject(this.#end.reason)
    work.then(
      (value) => {
        this.#rejecters.delete(reject)
        resolve(value)
      },
      (error: unknown) => {
        this.#rejecters.delete(reject)
        reject(error)
      },
    )
    return promise
  }
}

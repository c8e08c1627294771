/** Reuses abort controllers that never aborted. Creating a signal is a large part of a small call's cost. */

/** The most idle controllers that the pool keeps. When it is empty, `lend` creates a new one. */
const poolMax = 256

export class AbortControllerPool {
  readonly #pool: AbortController[] = []

  /**
   * Lends a signal that aborts with `parent` or by `abort`. The borrower must remove its listeners before `release`.
   * After `release`, `abort` does nothing.
   */
  lend(parent: AbortSignal | undefined): { readonly signal: AbortSignal; abort(): void; release(): void } {
    const controller = this.#pool.pop() ?? new AbortController()
    let isLent = true
    return {
      // Many calls may share the parent. A listener for each call would make Node warn of a leak.
      signal: parent === undefined ? controller.signal : AbortSignal.any([parent, controller.signal]),
      abort: () => {
        if (isLent) controller.abort()
      },
      release: () => {
        // A signal keeps a reference to every signal derived from it, so one that was combined with a parent is not reused.
        const isClean = parent === undefined && !controller.signal.aborted
        if (isLent && isClean && this.#pool.length < poolMax) this.#pool.push(controller)
        isLent = false
      },
    }
  }
}

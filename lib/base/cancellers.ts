/** Reuses abort controllers that never aborted. On Node 20, creating a signal costs as much as the rest of a small call. */
import { whenAborted } from './abort.js'

/** Calls beyond this many at once create their own controllers. */
const sparesMax = 256

export class Cancellers {
  readonly #spares: AbortController[] = []

  /**
   * Lends a signal that aborts with `parent` or by `abort`. The borrower must remove its listeners before `release`.
   * After `release`, `abort` does nothing.
   */
  lend(parent: AbortSignal | undefined): { readonly signal: AbortSignal; abort(): void; release(): void } {
    const controller = this.#spares.pop() ?? new AbortController()
    const unlisten = whenAborted(parent, () => controller.abort(parent?.reason))
    let isLent = true
    return {
      signal: controller.signal,
      abort: () => {
        if (isLent) controller.abort()
      },
      release: () => {
        unlisten()
        if (isLent && !controller.signal.aborted && this.#spares.length < sparesMax) this.#spares.push(controller)
        isLent = false
      },
    }
  }
}

import { raceLasting } from '../../base/async/race-lasting.js'

/**
 * Lets a driver stop waiting for file I/O while the node's disk hangs, so that it can report a task's exit and the replacement
 * can start elsewhere. Hung I/O, such as the app's own, can occupy all of libuv's threads, so even a read of /proc may wait.
 */
export class DiskWaits {
  #stall: PromiseWithResolvers<undefined> = Promise.withResolvers()
  #isStalled = false

  setStalled(isStalled: boolean): void {
    if (isStalled) this.#stall.resolve(undefined)
    else if (this.#isStalled) this.#stall = Promise.withResolvers()
    this.#isStalled = isStalled
  }

  /** Resolves with undefined if the disk is stalled and the work has not finished. The work continues in the background. */
  unlessStalled<T>(work: Promise<T>): Promise<T | undefined> {
    return raceLasting(work, this.#stall.promise)
  }
}

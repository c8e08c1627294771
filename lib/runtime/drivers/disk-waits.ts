import { type Deferred, deferred } from '../../base/async/deferred.js'
import { raceLasting } from '../../base/async/race-lasting.js'

/**
 * Lets a unit report its exit while the node's disk hangs, so that its replacement can start elsewhere. Hung writes can occupy
 * all of libuv's threads, so even a read of /proc may wait for that disk.
 */
export class DiskWaits {
  #stall: Deferred<undefined> = deferred()
  #isStalled = false

  setStalled(isStalled: boolean): void {
    if (isStalled) this.#stall.resolve(undefined)
    else if (this.#isStalled) this.#stall = deferred()
    this.#isStalled = isStalled
  }

  /** Resolves with undefined if the disk is stalled and the work has not finished. The work continues in the background. */
  unlessStalled<T>(work: Promise<T>): Promise<T | undefined> {
    return raceLasting(work, this.#stall.promise)
  }
}

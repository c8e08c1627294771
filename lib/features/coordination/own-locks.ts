/**
 * The distributed locks that one process holds or waits for, and their orderly release when the process stops. A claim is the
 * cluster's record of one lock request. It lasts no longer than the lease that the process keeps renewing.
 */
import { whenAborted } from '../../base/async/abort.js'
import { settlesWithin } from '../../base/pause.js'
import type { HolderDeps } from './deps.js'
import { settleMs } from './graceful-stop.js'
import type { HeldLease } from './held-lease.js'
import { LockLosses } from './lock-losses.js'
import type { OwnClaim } from './own-claim.js'
import { WorkSignal } from './work-signal.js'

interface HeldLock {
  readonly name: string
  /** Resolves when the app has released the lock, or the lease has ended. */
  readonly over: Promise<void>
  /** Set by a stop. Resolves like `over`, or when the stop gives up. */
  awaited?: Promise<void>
}

export class OwnLocks {
  readonly losses = new LockLosses()
  readonly #deps: Pick<HolderDeps, 'clock'>
  readonly #held = new Map<OwnClaim, HeldLock>()
  /** The calls of `acquire` that have no lock yet. */
  readonly #waits = new Set<AbortController>()
  #rejection: Error | undefined

  constructor(deps: Pick<HolderDeps, 'clock'>) {
    this.#deps = deps
  }

  /** Aborts `wait` if the process stops. Returns a function to call when the wait is over. */
  waits(wait: AbortController): () => void {
    if (this.#rejection !== undefined) wait.abort(this.#rejection)
    this.#waits.add(wait)
    return () => this.#waits.delete(wait)
  }

  /** Records a granted lock, and returns the abort signal that the app receives with it. */
  holds(name: string, claim: OwnClaim): AbortSignal {
    const over = Promise.withResolvers<void>()
    this.#held.set(claim, { name, over: over.promise })
    claim.onOver = () => {
      this.#held.delete(claim)
      over.resolve()
    }
    const recordLoss = this.losses.granted()
    // A release aborts the signal too, and the lease may end later.
    let isLost = false
    // The second callback runs once the app may have noticed the abort. The loss is then recorded, so that a job that returned
    // early because of it does not count as a success.
    const own = new WorkSignal(
      () => claim.signal.aborted,
      () => isLost && recordLoss(claim.signal.reason),
    )
    whenAborted(claim.signal, () => {
      isLost = !claim.lease.isLive()
      own.abort(claim.signal.reason)
    })
    return own.signal
  }

  get holdsAny(): boolean {
    return this.#held.size > 0
  }

  /** The leases of the held locks. */
  get leases(): readonly HeldLease[] {
    return Array.from(this.#held.keys(), ({ lease }) => lease)
  }

  rejectFurther(reason: Error): void {
    this.#rejection = reason
    for (const wait of this.#waits) wait.abort(reason)
  }

  /**
   * Aborts the signal of each held lock. The cluster keeps the lock meanwhile. Resolves when the app has released them all.
   * @param overdue Ends the wait, but no sooner than `settleMs` after the abort.
   */
  async abortHeld(reason: Error, overdue: Promise<unknown>): Promise<void> {
    const fresh = [...this.#held].filter(([, { awaited }]) => awaited === undefined)
    if (fresh.length > 0) {
      const awaited = this.#awaitRelease(fresh, overdue)
      for (const [claim, held] of fresh) {
        held.awaited = awaited
        claim.abort(reason)
      }
    }
    await Promise.all(new Set([...this.#held.values()].flatMap(({ awaited }) => awaited ?? [])))
  }

  async #awaitRelease(locks: readonly (readonly [OwnClaim, HeldLock])[], overdue: Promise<unknown>): Promise<void> {
    const released = Promise.all(locks.map(([, { over }]) => over))
    if (await settlesWithin(released, this.#deps.clock, settleMs)) return
    for (const [claim, { name }] of locks) if (this.#held.has(claim)) claim.reportOverrun(`lock ${name}`)
    await Promise.race([released, overdue])
  }
}

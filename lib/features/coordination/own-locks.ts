/**
 * The distributed locks that one process holds or waits for, and their orderly release when the process stops. A claim is the
 * cluster's record of one lock request. It lasts no longer than the lease that the process keeps renewing.
 */

import type { Waits } from '../../base/async/waits.js'
import { abortedError } from '../../base/errors.js'
import { settlesWithin } from '../../base/pause.js'
import type { HolderDeps } from './deps.js'
import { settleMs } from './graceful-stop.js'
import type { HeldLease } from './held-lease.js'
import { LockLosses } from './lock-losses.js'
import type { ClaimEnd, OwnClaim } from './own-claim.js'
import { WorkSignal } from './work-signal.js'

/** The reason with which the app's release ends a claim. The error is built only if the app has asked for the lock's signal. */
export const releasedByApp = Symbol('released')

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
  readonly #waits = new Set<Waits>()
  #rejection: Error | undefined

  constructor(deps: Pick<HolderDeps, 'clock'>) {
    this.#deps = deps
  }

  /** Aborts `wait` if the process stops. Returns a function to call when the wait is over. */
  waits(wait: Waits): () => void {
    if (this.#rejection !== undefined) wait.abort(this.#rejection)
    this.#waits.add(wait)
    return () => this.#waits.delete(wait)
  }

  /** Records a granted lock, and returns the getter of its abort signal, which is created on first use. */
  holds(name: string, claim: OwnClaim): () => AbortSignal {
    const over = Promise.withResolvers<void>()
    this.#held.set(claim, { name, over: over.promise })
    claim.onOver = () => {
      this.#held.delete(claim)
      over.resolve()
    }
    const recordLoss = this.losses.granted()
    let signal: AbortSignal | undefined
    return () => {
      signal ??= lockSignal(name, claim, recordLoss)
      return signal
    }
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

function lockSignal(name: string, claim: OwnClaim, recordLoss: (reason: unknown) => void): AbortSignal {
  let ended: ClaimEnd | undefined
  // The second callback runs once the app may have noticed the abort. The loss is then recorded, so that a job that returned
  // early because of it does not count as a success.
  const own = new WorkSignal(
    () => claim.isEnded,
    () => ended?.isLost && recordLoss(ended.reason),
  )
  claim.whenEnded(({ reason, isLost }) => {
    const what = `lock ${name}`
    ended = {
      isLost,
      reason: reason === releasedByApp ? abortedError(what, `${what} was released`) : reason,
    }
    own.abort(ended.reason)
  })
  return own.signal
}

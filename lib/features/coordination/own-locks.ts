/**
 * The distributed locks that one process holds or waits for, and their orderly release when the process stops. A claim is the
 * cluster's record of one lock request. It lasts no longer than the lease that the process keeps renewing.
 */
import { whenAborted } from '../../base/async/abort.js'
import { deferred } from '../../base/async/deferred.js'
import { settlesWithin } from '../../base/pause.js'
import type { HolderDeps } from './deps.js'
import { settleMs } from './duty-runner.js'
import type { HeldLease } from './held-lease.js'
import { LockLosses } from './lock-losses.js'
import type { OwnClaim } from './own-claim.js'
import { WorkSignal } from './work-signal.js'

interface HeldLock {
  readonly name: string
  /** Resolves when the app has released the lock, or the lease has ended. */
  readonly over: Promise<void>
  /** Set by a stop. Resolves like `over`, but after `settleMs` at the latest. */
  awaited?: Promise<void>
}

export class OwnLocks {
  readonly losses = new LockLosses()
  readonly #deps: Pick<HolderDeps, 'clock' | 'logger'>
  readonly #held = new Map<OwnClaim, HeldLock>()
  /** The calls of `acquire` that have no lock yet. */
  readonly #waits = new Set<AbortController>()
  #rejection: Error | undefined

  constructor(deps: Pick<HolderDeps, 'clock' | 'logger'>) {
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
    const over = deferred()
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

  /** Aborts the signal of each held lock. The cluster keeps the lock meanwhile. Resolves when the app has released them all. */
  async abortHeld(reason: Error): Promise<void> {
    const fresh = [...this.#held].filter(([, { awaited }]) => awaited === undefined)
    if (fresh.length > 0) {
      const awaited = this.#awaitRelease(fresh.map(([claim]) => claim))
      for (const [claim, held] of fresh) {
        held.awaited = awaited
        claim.abort(reason)
      }
    }
    await Promise.all(new Set([...this.#held.values()].flatMap(({ awaited }) => awaited ?? [])))
  }

  async #awaitRelease(claims: readonly OwnClaim[]): Promise<void> {
    const { clock, logger } = this.#deps
    const left = (): HeldLock[] => claims.flatMap((claim) => this.#held.get(claim) ?? [])
    await settlesWithin(Promise.all(left().map(({ over }) => over)), clock, settleMs)
    const [first, ...others] = left()
    if (first === undefined) return
    const label = `lock ${first.name}${others.length > 0 ? ` and ${others.length} more` : ''}`
    const message = `${label}: not released ${settleMs} ms after the stop aborted the signal, so another process may take over. Release a lock when its signal aborts`
    logger.warn({ lock: first.name }, message)
  }
}

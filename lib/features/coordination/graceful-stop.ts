/**
 * The graceful shutdown that queue jobs and cron runs share, in the app's process. The caller starts no more work, and the stop
 * is announced to the cluster. The managers then keep a quorum during the grace period, and a kill does not count as a failed
 * attempt. The caller aborts whatever is still running afterwards.
 */
import { abortable } from '../../base/async/abort.js'
import { type Clock, timerMaxMs } from '../../base/clock.js'
import type { HeldLease } from './held-lease.js'

/** How long a stop without `timeoutMs` waits for the app's work. */
export const defaultStopMs = 30_000
/** Aborted work has at least this long to return, even after the stop's timeout. Work that takes longer is reported. */
export const settleMs = 5_000

export interface RunningWork {
  readonly lease: HeldLease
  /** The id of a queue worker, or of the claim under which a schedule runs. */
  readonly work: string
}

export class GracefulStop {
  readonly #clock: Clock
  readonly #overdue = new AbortController()
  #isAnnounced = false
  #hasChosenTime = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Resolves when the work has finished or `withinMs` has passed. If there are several calls, the earliest timeout ends them all.
   * A default timeout does not count if another call has chosen one. Never rejects.
   */
  async wait(
    running: readonly RunningWork[],
    finished: Promise<unknown>,
    withinMs: number,
    { isDefault = false } = {},
  ): Promise<void> {
    if (!this.#isAnnounced) for (const each of running) void announce(each)
    this.#isAnnounced = true
    this.#hasChosenTime ||= !isDefault
    const cancel = this.#clock.after(Math.min(withinMs, timerMaxMs), () => {
      if (!isDefault || !this.#hasChosenTime) this.#overdue.abort()
    })
    await abortable(finished, this.#overdue.signal, 'stop').catch(() => undefined) // the time is over
    cancel()
  }
}

async function announce({ lease, work }: RunningWork): Promise<void> {
  // Without an announcement, a kill counts as a crash.
  await lease.call('leases.announceStop', { lease: lease.id, work }).catch(() => undefined)
}

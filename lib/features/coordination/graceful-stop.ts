/**
 * The one rule by which jobs and cron runs stop. Their owner starts no more work, and tells the cluster. The managers then keep a
 * quorum while the work gets its time, and a kill costs the work no attempt. The owner aborts whatever is left.
 */
import { abortable } from '../../base/async/abort.js'
import { type Clock, timerMaxMs } from '../../base/clock.js'
import type { HeldLease } from './held-lease.js'

export interface RunningWork {
  readonly lease: HeldLease
  /** A worker's id, or a schedule's ticket. */
  readonly work: string
}

export class GracefulStop {
  readonly #clock: Clock
  readonly #overdue = new AbortController()
  #isAnnounced = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when the work has finished, or has had its time. Of several calls, the earliest limit ends all. Never rejects. */
  async wait(running: readonly RunningWork[], finished: Promise<unknown>, withinMs: number): Promise<void> {
    if (!this.#isAnnounced) for (const each of running) void announce(each)
    this.#isAnnounced = true
    const cancel = this.#clock.after(Math.min(withinMs, timerMaxMs), () => this.#overdue.abort())
    await abortable(finished, this.#overdue.signal, 'stop').catch(() => undefined) // the time is over
    cancel()
  }
}

async function announce({ lease, work }: RunningWork): Promise<void> {
  // Without an announcement, a kill counts as a crash.
  if (lease.hasHandBack) await lease.call('leases.announceStop', { lease: lease.id, work }).catch(() => undefined)
}

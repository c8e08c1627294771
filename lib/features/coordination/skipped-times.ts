/**
 * Logs the scheduled times of a cron job that pass without a run, and records them in the cluster. Used by the process that
 * currently holds the job. The reason is `busy` if the previous run was still going, and `absent` otherwise.
 */
import { nextCronMs } from '../../model/apps/cron.js'
import { type SkippedRange, skipReasons, type Timetable } from '../../model/apps/lease.js'
import { latestTime } from './due-time.js'
import type { DutyRunner } from './duty-runner.js'
import type { OwnClaim } from './own-claim.js'

export class SkippedTimeTracker {
  readonly #runner: DutyRunner
  readonly #claim: OwnClaim
  readonly #timetable: Timetable
  /** Times up to here have been started or reported. */
  #settledMs: number
  /** Reports since the last start. */
  #reports = 0
  /** When the work ran since the last `settle`. Times outside it have passed for another reason, such as a slow leader. */
  #work: { readonly fromMs: number; toMs?: number } | undefined

  constructor(runner: DutyRunner, claim: OwnClaim, timetable: Timetable, settledMs: number) {
    this.#runner = runner
    this.#claim = claim
    this.#timetable = timetable
    this.#settledMs = settledMs
  }

  /** The holder has dealt with all times up to `nowMs`. After the clock was set back, later times count again. */
  settle(nowMs: number): void {
    this.#settledMs = nowMs
    this.#reports = 0
    this.#work = undefined
  }

  /** Call when the work starts. Returns the function to call at its end, of which only the first call counts. */
  working(): () => void {
    const { lease } = this.#claim
    const work: { readonly fromMs: number; toMs?: number } = { fromMs: lease.wallMs() }
    this.#work = work
    return () => {
      work.toMs ??= lease.wallMs()
    }
  }

  /**
   * Call when a scheduled time arrives during a run. With `missed: 'run-once'`, the latest time is deferred instead of skipped.
   * Never rejects.
   */
  async duringRun(nowMs: number): Promise<void> {
    const dueMs = latestTime(this.#timetable, this.#settledMs, nowMs)
    if (dueMs === undefined) return
    if (this.#timetable.missed === 'skip') return await this.upTo(nowMs)
    if (this.#reports === 0 && this.#work?.toMs === undefined)
      this.#log(`the time ${new Date(dueMs).toISOString()} waits: ${skipReasons.busy}`)
    await this.upTo(dueMs - 1)
  }

  /** Reports the unsettled times up to `limitMs`, if there are any. Never rejects. */
  async upTo(limitMs: number): Promise<void> {
    const { fromMs = limitMs, toMs = limitMs } = this.#work ?? {}
    await Promise.all([
      this.#report(Math.min(limitMs, fromMs), 'absent'),
      this.#report(Math.min(limitMs, toMs), 'busy'),
      this.#report(limitMs, 'absent'),
    ])
  }

  async #report(limitMs: number, why: SkippedRange['why']): Promise<void> {
    const { expression, timezone } = this.#timetable
    const toMs = latestTime(this.#timetable, this.#settledMs, limitMs)
    // After the lease has ended, the next holder reports these times or starts one.
    if (toMs === undefined || !this.#claim.lease.isLive()) return
    const fromMs = nextCronMs(expression, timezone, this.#settledMs) ?? toMs
    this.#settledMs = toMs
    const [from, to] = [new Date(fromMs).toISOString(), new Date(toMs).toISOString()]
    this.#log(`skipped ${from === to ? `the time ${from}` : `the times from ${from} to ${to}`}: ${skipReasons[why]}`)
    const { lease, ticket } = this.#claim
    await lease.call('runs.skip', { ticket, fromMs, toMs, why }).catch(() => undefined) // the log has it anyway
  }

  /** Logs the first, second, fourth… report of one run, so that a hung run of a fast schedule does not flood the log. */
  #log(message: string): void {
    if (Number.isInteger(Math.log2(++this.#reports))) this.#runner.warn(message)
  }
}

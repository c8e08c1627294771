/**
 * The loop of a cron job, in the one process that currently holds it (has the "turn"). It waits for each scheduled time, records
 * the start in the Raft log, and only then calls the app's function. Times follow the leader's wall clock.
 */

import { whenAborted } from '../../base/async/abort.js'
import { pause } from '../../base/pause.js'
import { rejectGenerator } from '../../base/user-code.js'
import { nextCronMs } from '../../model/apps/cron.js'
import type { Timetable } from '../../model/apps/lease.js'
import type { ScheduledTurn } from '../../protocol/contract/apps/leases.js'
import type { HolderDeps } from './deps.js'
import { latestTime } from './due-time.js'
import type { DutyOffer } from './duty-runner.js'
import type { HeldLease } from './held-lease.js'
import { SkippedTimeTracker } from './skipped-times.js'

/** With `missed: 'skip'`, a run may still start this late, which covers an election, a lease's expiry or a restart. */
const lateMsMax = 60_000
/** The wall clock can be corrected during a long wait. */
const checkIntervalMs = 5_000

export interface OfferedSchedule {
  readonly timetable: Timetable
  readonly timeoutMs: number | undefined
  /** When the app called `cron`, on the monotonic clock. */
  readonly offeredMs: number
}

export function holdForSchedule(
  { timetable, timeoutMs, offeredMs }: OfferedSchedule,
  work: (turn: ScheduledTurn) => unknown,
): DutyOffer['hold'] {
  const { missed } = timetable
  // The grant carries the job's history: `sinceMs` is when this schedule was first registered, `repeatMs` is the scheduled time
  // of an interrupted run to repeat, and all times up to `settledMs` were started or skipped.
  return async (runner, claim, { sinceMs, repeatMs, settledMs = 0 }) => {
    const { clock } = runner.deps
    const { lease, ticket } = claim
    /** Times up to here have been started or skipped. */
    let doneMs = Math.floor(lease.wallMs() - (clock.now() - offeredMs))
    doneMs = Math.max(Math.min(doneMs, sinceMs ?? doneMs), settledMs)
    const skipped = new SkippedTimeTracker(runner, claim, timetable, Math.max(doneMs, sinceMs ?? 0))

    const watch = async (running: AbortSignal): Promise<void> => {
      while (!running.aborted && !claim.signal.aborted) {
        await untilNextTime(clock, lease, timetable, lease.wallMs(), running)
        if (!running.aborted) await skipped.duringRun(lease.wallMs())
      }
    }
    const start = async (forMs: number): Promise<boolean> => await run(await lease.call('runs.start', { ticket, forMs }), forMs)
    // Starts a run that was requested manually with `duties.run`.
    const startRequested = async (): Promise<boolean> => {
      claim.isRunRequested = false
      const taken = await lease.call('runs.take', { ticket })
      return taken !== null && (await run(taken.fence, taken.forMs))
    }
    // `fence` is the run's fencing token, or null if the cluster did not start the run for the scheduled time `forMs`.
    const run = async (fence: number | null, forMs: number): Promise<boolean> => {
      if (fence === null || claim.signal.aborted) return false
      const running = new AbortController()
      const unlisten = whenAborted(claim.signal, () => running.abort())
      const workEnded = skipped.working()
      const timedWork = async (turn: Omit<ScheduledTurn, 'scheduledFor'>): Promise<unknown> => {
        try {
          return await rejectGenerator('the work', work({ ...turn, scheduledFor: new Date(forMs) }))
        } finally {
          workEnded()
        }
      }
      void watch(running.signal)
      try {
        await runner.run(claim, fence, timedWork, timeoutMs)
      } finally {
        workEnded() // the work may have ignored its time limit
        unlisten()
        running.abort()
      }
      return true
    }

    if (repeatMs !== undefined) await start(repeatMs)
    // `yielding` aborts when the job should move to another process, or the turn is lost.
    while (!claim.yielding.aborted) {
      const nowMs = lease.wallMs()
      const dueMs = latestTime(timetable, missed === 'skip' ? Math.max(doneMs, nowMs - lateMsMax) : doneMs, nowMs)
      await skipped.upTo(dueMs === undefined ? nowMs : dueMs - 1)
      skipped.settle(nowMs)
      const hasRun: boolean = dueMs === undefined ? claim.isRunRequested && (await startRequested()) : await start(dueMs)
      doneMs = missed === 'skip' && hasRun ? lease.wallMs() : nowMs
      // A run that blocked the event loop could not report the times that passed.
      await skipped.upTo(doneMs)
      if (claim.isRunRequested) continue
      const woken = new AbortController()
      claim.onRunRequested = () => woken.abort()
      const unlisten = whenAborted(claim.yielding, claim.onRunRequested)
      await untilNextTime(clock, lease, timetable, doneMs, woken.signal)
      unlisten()
    }
  }
}

/** Also returns if the clock was set back, because an earlier time may then come first. */
async function untilNextTime(
  clock: HolderDeps['clock'],
  lease: HeldLease,
  { expression, timezone }: Timetable,
  afterMs: number,
  signal: AbortSignal,
): Promise<void> {
  const nextMs = nextCronMs(expression, timezone, afterMs) ?? Number.POSITIVE_INFINITY
  for (let atMs = lease.wallMs(); atMs >= afterMs && atMs < nextMs && !signal.aborted; atMs = lease.wallMs())
    await pause(clock, Math.min(nextMs - atMs, checkIntervalMs), signal)
}

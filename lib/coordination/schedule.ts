/** The turn of a schedule's holder: waits for each time, records the start in the log, and only then calls the work. */
import type { ScheduledTurn } from '../api/duty-types.js'
import { pause } from '../base/pause.js'
import { nextCronMs } from '../model/cron.js'
import type { Timetable } from '../model/lease.js'
import { latestTime } from './due-time.js'
import type { Offer } from './duty-runner.js'

/** Under `missed: 'skip'` a time still starts this late, which covers an election and the end of a paused holder's lease. */
const lateMsMax = 60_000
/** The wall clock can be corrected during a long wait. */
const lookEveryMs = 5_000

/** @param offeredMs When the app called `cron`, on the monotonic clock. */
export function holdForSchedule(timetable: Timetable, work: (turn: ScheduledTurn) => unknown, offeredMs: number): Offer['hold'] {
  const { expression, timezone, missed } = timetable
  return async (runner, claim, { sinceMs, repeatMs }) => {
    const [{ clock }, { lease, ticket }] = [runner.world, claim]
    const start = async (forMs: number): Promise<boolean> => {
      const fence = await lease.call('runs.start', { ticket, forMs })
      if (fence === null || claim.signal.aborted) return false
      await runner.run(claim, fence, (turn) => work({ ...turn, scheduledFor: new Date(forMs) }))
      return true
    }
    if (repeatMs !== undefined) await start(repeatMs)
    /** Times up to here have been started or skipped. */
    let doneMs = Math.floor(lease.wallMs() - (clock.now() - offeredMs))
    if (missed === 'run-once') doneMs = Math.min(doneMs, sinceMs ?? doneMs)
    while (!claim.yielding.aborted) {
      const nowMs = lease.wallMs()
      const dueMs = latestTime(timetable, missed === 'skip' ? Math.max(doneMs, nowMs - lateMsMax) : doneMs, nowMs)
      const hasRun = dueMs !== undefined && (await start(dueMs))
      doneMs = missed === 'skip' && hasRun ? lease.wallMs() : nowMs
      const nextMs = nextCronMs(expression, timezone, doneMs) ?? Number.POSITIVE_INFINITY
      // Also stops waiting if the clock was set back, because an earlier time may then come first.
      for (let atMs = lease.wallMs(); atMs >= doneMs && atMs < nextMs && !claim.yielding.aborted; atMs = lease.wallMs())
        await pause(clock, Math.min(nextMs - atMs, lookEveryMs), claim.yielding)
    }
  }
}

/**
 * Decides from a cron job's history (its `DutyRecord`) which of its scheduled times may still start. The times that have already
 * started are stored as a few ranges, or spans. `runs` is newest first, and a run's `forMs` is the time for which it was
 * scheduled.
 */
import type { DutyRecord, ScheduledRange } from './lease.js'

/** One high-water mark would be enough for safety. But a clock that once jumped a year ahead would then block the whole year. */
const spansMax = 8
/** Limits the attempts at one scheduled time. A run that kills its process would otherwise kill every peer in turn, for ever. */
const startsMax = 5

/** Adds a span. Beyond `spansMax`, closes the smallest gap, so the result always covers at least what was added. */
export function withSpan(spans: readonly ScheduledRange[], added: ScheduledRange): readonly ScheduledRange[] {
  const sorted = [...spans, added].sort((a, b) => a.fromMs - b.fromMs)
  if (sorted.length <= spansMax) return sorted
  const gaps = sorted.slice(1).map((span, at) => span.fromMs - sorted[at]!.toMs)
  const at = gaps.indexOf(Math.min(...gaps))
  sorted.splice(at, 2, { fromMs: sorted[at]!.fromMs, toMs: Math.max(sorted[at]!.toMs, sorted[at + 1]!.toMs) })
  return sorted
}

/**
 * The scheduled time to run again, if the last run was lost (its process went away before finishing) and the job has
 * `missed: 'run-once'`.
 */
export function timeToRepeat({ runs, timetable }: DutyRecord): number | undefined {
  const [last] = runs
  if (timetable?.missed !== 'run-once' || last?.outcome !== 'lost') return undefined
  const starts = runs.filter(({ forMs }) => forMs === last.forMs)
  // Runs that a deliberate stop cut short do not count against the limit.
  const crashes = starts.filter(({ isInterrupted }) => !isInterrupted)
  return crashes.length < startsMax && !starts.some(({ outcome }) => outcome === 'ok') ? last.forMs : undefined
}

/** The latest time up to `nowMs` that was started or skipped, or 0. Later ones stem from a clock that was ahead. */
export function settledUntil({ started, skips = [] }: DutyRecord, nowMs: number): number {
  return Math.max(0, ...[...started, ...skips].filter(({ fromMs }) => fromMs <= nowMs).map(({ toMs }) => Math.min(toMs, nowMs)))
}

export function mayStart(duty: DutyRecord, forMs: number): boolean {
  return forMs === timeToRepeat(duty) || !duty.started.some(({ fromMs, toMs }) => fromMs <= forMs && forMs <= toMs)
}

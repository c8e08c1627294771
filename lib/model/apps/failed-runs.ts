import { settledMs } from '../tasks/task.js'
import type { DutyRecord } from './lease.js'

/**
 * Counts the failed runs of a duty (a singleton, cron job or leader callback) since its last success. `runs` is newest first.
 * Singletons and leader callbacks run indefinitely, so a run of theirs that lasts a minute and has not failed counts as a
 * success.
 */
export function failedRuns({ kind, runs }: Pick<DutyRecord, 'kind' | 'runs'>, wallMs: number): number {
  const worked = runs.findIndex(
    ({ outcome, startedMs, endedMs = wallMs }) =>
      outcome === 'ok' || (kind !== 'schedule' && outcome !== 'failed' && endedMs - startedMs >= settledMs),
  )
  return runs.slice(0, worked < 0 ? undefined : worked).filter(({ outcome }) => outcome === 'failed').length
}

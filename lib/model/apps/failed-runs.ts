import { settledMs } from '../tasks/task.js'
import type { DutyRecord } from './lease.js'

/**
 * Counts the failed runs of a duty since its last success. A duty is app code that runs in one process at a time: a cron job (the
 * kind `schedule`), a singleton or a leader callback. The last two run indefinitely, so a run of theirs that lasts a minute
 * (`settledMs`) and has not failed counts as a success. `runs` is newest first.
 */
export function failedRuns({ kind, runs }: Pick<DutyRecord, 'kind' | 'runs'>, wallMs: number): number {
  const lastSuccessIndex = runs.findIndex(
    ({ outcome, startedMs, endedMs = wallMs }) =>
      outcome === 'ok' || (kind !== 'schedule' && outcome !== 'failed' && endedMs - startedMs >= settledMs),
  )
  return runs.slice(0, lastSuccessIndex < 0 ? undefined : lastSuccessIndex).filter(({ outcome }) => outcome === 'failed').length
}

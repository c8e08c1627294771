import { settledMs } from '../tasks/task.js'
import type { DutyRecord } from './lease.js'

/** The failures since the duty last worked. Work that is meant to go on for ever counts as working after a minute. */
export function failedRuns({ kind, runs }: Pick<DutyRecord, 'kind' | 'runs'>, wallMs: number): number {
  const worked = runs.findIndex(
    ({ outcome, startedMs, endedMs = wallMs }) =>
      outcome === 'ok' || (kind !== 'schedule' && outcome !== 'failed' && endedMs - startedMs >= settledMs),
  )
  return runs.slice(0, worked < 0 ? undefined : worked).filter(({ outcome }) => outcome === 'failed').length
}

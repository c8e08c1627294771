/**
 * The replicated store's two records for off-site backups: the schedule, with its encrypted (`sealed`) secrets, and the history
 * of outcomes. A `run` is the name of one backup.
 */

import { array, boolean, bytes, natural, number, object, optional, string } from '../../../../base/wire/decode.js'
import { type BackupHistory, type ScheduleRecord, scheduleId } from '../../../../model/data/off-site.js'
import { resealRecord, unsealRecord } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { plain } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export const scheduleFields = {
  sealed: bytes,
  /** An opaque id of the storage location. */
  target: string,
  cron: string,
  timezone: string,
  keep: object({ last: natural, daily: natural, weekly: natural }),
  prune: optional(boolean),
  sinceMs: number,
  updatedAtMs: number,
}

/**
 * `good` is the newest complete backup, and `saved` has the checksums of its volumes' names. `running`, `ended` and `succeeded`
 * describe scheduled backups. An empty `failure` means success. `withoutPipefail` lists the volumes whose backup script ran a
 * pipeline without pipefail.
 */
export const historyFields = {
  good: optional(object({ run: string, target: string, atMs: number, sizeBytes: natural })),
  saved: optional(array(natural)),
  running: optional(string),
  ended: optional(object({ atMs: number, failure: string, failures: natural })),
  succeeded: optional(object({ run: string, atMs: number })),
  verified: optional(object({ atMs: number, failure: string, damaged: optional(string) })),
  pruned: optional(object({ atMs: number, failure: string })),
  withoutPipefail: optional(array(string)),
}

/**
 * A finished backup that is not known to be deleted or damaged. `pausesMs` says how long the tasks of each `saved` volume were
 * paused.
 */
export const knownBackup = object({
  run: string,
  target: string,
  atMs: number,
  saved: array(natural),
  pausesMs: optional(array(natural)),
  isIncomplete: optional(boolean),
})

/**
 * For each kind of row, `code` identifies it on disk, `form` serialises it, and `backup` converts it for a backup and a restore.
 * 'dropped' rows are not backed up.
 */
export const backups = defineResource({
  kinds: {
    backupSchedule: kindOfRow({
      code: 40,
      key: string,
      form: plain<ScheduleRecord>(object({ id: string, ...scheduleFields, isPaused: boolean })),
      backup: {
        save: (schedule, saving) =>
          unsealRecord(schedule, saving, 'the backup schedule', 'set it again (skein backups schedule)'),
        // Restore it paused, because the new cluster may be a test restore while the old one still runs.
        restore: (schedule, restoring) => ({ ...resealRecord(schedule, restoring), isPaused: true }),
      },
    }),
    backupHistory: kindOfRow({
      code: 41,
      key: string,
      form: plain<BackupHistory>(object({ ...historyFields, known: optional(array(knownBackup)) })),
      backup: 'dropped',
    }),
  },
  open() {
    const [backupSchedule, backupHistory] = [new SortedTable<ScheduleRecord>(), new SortedTable<BackupHistory>()]
    return {
      tables: { backupSchedule, backupHistory },
      view: {
        backupSchedule: () => backupSchedule.get(scheduleId),
        backupHistory: (): BackupHistory => backupHistory.get(scheduleId) ?? {},
      },
    }
  },
})

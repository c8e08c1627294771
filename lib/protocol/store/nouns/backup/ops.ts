/** Applies changes of the backup schedule, and the outcomes of runs. Pure. */

import { SkeinError } from '../../../../base/errors.js'
import { object, optional, string } from '../../../../base/wire/decode.js'
import { type BackupHistory, scheduleId as key } from '../../../../model/data/off-site.js'
import { operation } from '../../operation.js'
import { isRehearsal } from '../cluster/rebuild.js'
import { historyFields, scheduleFields } from './rows.js'

export const backupOps = {
  'backups.schedule': operation(
    { level: 6, fields: { schedule: object(scheduleFields) } },
    (draft, { schedule }) => {
      // An app may set its schedule at each start. In a rehearsal, that would write old data as the newest run.
      draft.write({ kind: 'backupSchedule', key, record: { id: key, ...schedule, isPaused: isRehearsal(draft.tables) } })
    },
    ({ schedule }) => (schedule.prune === undefined ? undefined : { what: 'a backup schedule without retention', level: 7 }),
  ),
  'backups.unschedule': operation({ level: 6, fields: {} }, (draft) => {
    if (draft.tables.backupSchedule() === undefined) throw noSchedule()
    const { good, saved } = draft.tables.backupHistory()
    draft.write({ kind: 'backupSchedule', key, record: undefined })
    draft.write({ kind: 'backupHistory', key, record: good && { good, ...(saved && { saved }) } })
  }),
  /** With `target`, it is skipped unless the schedule still has that target. */
  'backups.record': operation(
    { level: 6, isAnonymous: true, fields: { target: optional(string), history: object(historyFields) } },
    (draft, { target, history }) => {
      if (target !== undefined && target !== draft.tables.backupSchedule()?.target) return
      const record: BackupHistory = { ...draft.tables.backupHistory(), ...history }
      draft.write({ kind: 'backupHistory', key, record })
    },
    () => ({ what: 'an off-site backup', level: 6 }),
  ),
}

export function noSchedule(): SkeinError {
  const words = "no backup is scheduled; the cluster's admin can schedule one with skein backups schedule URL"
  return new SkeinError('ERR_SKEIN_NOT_FOUND', words, { kind: 'schedule', ref: key })
}

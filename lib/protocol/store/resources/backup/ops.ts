/**
 * The Raft log operations that change the off-site backup schedule and record the outcome of each backup (a "run"). Every manager
 * applies them deterministically.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, object, optional, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import { checksumOf, checksumOfOutput, knownBackups, withBackup } from '../../../../model/data/known-backups.js'
import { type BackupHistory, scheduleId as key } from '../../../../model/data/off-site.js'
import { operation } from '../../operation.js'
import { isRehearsal } from '../cluster/rebuild.js'
import { projectChecksums, removedBindChecksums } from '../stack/queries.js'
import { historyFields, knownBackup, scheduleFields } from './rows.js'

/**
 * A last function argument raises an operation's `level` for newer fields. An `isAnonymous` operation makes no event, so its
 * command names no requester.
 */
export const backupOps = {
  'backups.schedule': operation({ fields: { schedule: object(scheduleFields) } }, (draft, { schedule }) => {
    // An app may set its schedule at each start. During a rehearsal (a test restore) it stays paused, or it would save old data
    // as the newest backup.
    draft.write({ kind: 'backupSchedule', key, record: { id: key, ...schedule, isPaused: isRehearsal(draft.tables) } })
  }),
  /**
   * Removes the schedule and its outcomes. Keeps what is known of existing backups: the last `good` one, the volumes `saved` in
   * it, and the `known` list.
   */
  'backups.unschedule': operation({ fields: {} }, (draft) => {
    if (draft.tables.backupSchedule() === undefined) throw noSchedule()
    const { good, saved, known } = draft.tables.backupHistory()
    draft.write({ kind: 'backupSchedule', key, record: undefined })
    const last = good && { good, ...(saved && { saved }) }
    draft.write({ kind: 'backupHistory', key, record: known ? { ...last, known } : last })
  }),
  /**
   * Replaces the given fields of the history. With `target`, the id of a storage location, it is skipped unless the schedule
   * still has that target.
   */
  'backups.record': operation(
    { isAnonymous: true, fields: { target: optional(string), history: object(historyFields) } },
    (draft, { target, history }) => {
      if (target !== undefined && target !== draft.tables.backupSchedule()?.target) return
      const record: BackupHistory = { ...draft.tables.backupHistory(), ...history }
      draft.write({ kind: 'backupHistory', key, record })
    },
  ),
  /**
   * Adds a finished backup to the bounded list of known backups. The newest backup of each project file, and with the
   * capability `lastCopies` of each volume, stays listed however old it is. Both are identified by checksums of their names.
   */
  'backups.remember': operation({ isAnonymous: true, fields: { backup: knownBackup } }, (draft, { backup }) => {
    const volumes = supports(draft.tables.cluster, 'lastCopies') ? [...draft.tables.volumes()] : []
    const down = supports(draft.tables.cluster, 'lastProjectFiles') ? removedBindChecksums(draft.tables) : []
    const outputs = supports(draft.tables.cluster, 'lastOutputs')
      ? volumes.map(({ name }) => checksumOfOutput({ binding: name }))
      : []
    const automatic = supports(draft.tables.cluster, 'databaseBackups') ? [...draft.tables.automaticVolumes()] : []
    const databases = automatic.filter((each) => each.automatic?.hold === 'database')
    const needed = [
      ...projectChecksums(draft.tables),
      ...down,
      ...outputs,
      ...[...volumes, ...databases].map(({ name }) => checksumOf({ binding: name })),
    ]
    const was = draft.tables.backupHistory()
    draft.write({
      kind: 'backupHistory',
      key,
      record: { ...was, known: withBackup(knownBackups(was), backup, needed) },
    })
  }),
  'backups.forget': operation({ isAnonymous: true, fields: { runs: array(string) } }, (draft, { runs }) => {
    const was = draft.tables.backupHistory()
    draft.write({
      kind: 'backupHistory',
      key,
      record: { ...was, known: knownBackups(was).filter(({ run }) => !runs.includes(run)) },
    })
  }),
}

export function noSchedule(): SkeinError {
  const message = "no backup is scheduled; the cluster's admin can schedule one with skein backups schedule URL"
  return new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'schedule', ref: key })
}

/**
 * The data safety checks of `skein doctor`: stored images and files that lack replicas, failed or overdue volume snapshots, and
 * data without a backup. "Copy" means a replica or a snapshot. These are only warnings, because restarting a peer may be the fix.
 */

import { isSkeinError, messageOf } from '../../../base/errors.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { BlobReport } from '../../../protocol/contract/data/blobs.js'
import type { VolumeTransfers } from '../../../protocol/contract/data/transfers.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import { checkWarning } from './findings.js'

/** Each row is the field of the blob report, the finding's code, and the remedy. */
const kinds = [
  ['lost', 'no-replica', 'bring back the nodes that are down, or deploy or push again'],
  ['single', 'single-replica', "a second replica should be created soon; if not, check the leader's log"],
] as const

/** The most items that are reported individually. Each takes a line of output. */
const failuresMax = 5

export function findFailedCopies(cluster: Pick<VolumeTransfers, 'transfers'>, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const failed = (await cluster.transfers(call)).items.filter(({ isScheduled, phase }) => isScheduled && phase === 'failed')
    const named = failed.slice(0, failuresMax).map((copy) => {
      const volumes = copy.volumes.map((name) => qualifiedName(copy, name))
      return checkWarning(
        'copies',
        { code: 'copy-failed', volumes, why: copy.reason },
        'fix the cause; skein volume snapshot ls shows the age of the other snapshots',
      )
    })
    const more = failed.length - named.length
    return more === 0
      ? named
      : [...named, checkWarning('copies', { code: 'more-copies-failed', more }, 'see skein volume transfers --all-namespaces')]
  })
}

/**
 * Overdue snapshots, a backup schedule that has failed, is overdue or is paused, long pauses of services, and shortages of disk
 * space.
 */
export function findMissedSchedules(cluster: Pick<Cluster, 'problems'>, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const { items } = await cluster.problems(call)
    const overdue = items.filter(({ kind, id }) => kind === 'copies' && id.endsWith('/overdue')).slice(0, failuresMax)
    const about = (...topics: readonly string[]) => items.filter(({ id }) => topics.some((topic) => id.startsWith(`${topic}/`)))
    const costs = about('backupPause', 'snapshotPause', 'snapshotSpace').slice(0, failuresMax)
    // `findUnsaved` names the mounts that backups miss.
    return [...overdue, ...about('backup'), ...costs].map((problem) => {
      const { id, kind, title, detail, remedy } = problem
      const code = costs.includes(problem) ? 'backup-cost' : 'schedule-missed'
      const text = `${title.charAt(0).toLowerCase()}${title.slice(1)}: ${detail}`
      return checkWarning(kind === 'backup' ? 'backups' : 'copies', { code, problem: id, text }, remedy)
    })
  })
}

export function findCopies(cluster: { checkBlobs(o: Call): Promise<BlobReport> }, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const report = await cluster.checkBlobs(call)
    return kinds.flatMap(([kind, code, remedy]) => {
      const { count, first } = report[kind]
      return count === 0 ? [] : checkWarning('copies', { code, names: first, more: count - first.length }, remedy)
    })
  })
}

export function findUnsaved(backups: Pick<Cluster['backups'], 'status'>, call: Call): Promise<readonly Finding[]> {
  return checked(async () => {
    const { schedule, unsaved = [] } = await backups.status(call)
    const names = unsaved.slice(0, failuresMax)
    const remedy = schedule
      ? 'wait for the next backup, or see skein backups schedule'
      : 'set one up with skein backups schedule URL'
    const reason = { code: 'not-backed-up', names, more: unsaved.length - names.length } as const
    return unsaved.length === 0 ? [] : [checkWarning('backups', reason, remedy)]
  }, 'backups')
}

async function checked(find: () => Promise<readonly Finding[]>, check: Finding['check'] = 'copies'): Promise<readonly Finding[]> {
  try {
    return await find()
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    // A worker may not ask about other namespaces.
    if (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) return []
    return [{ ...checkWarning(check, { code: 'unchecked', why: messageOf(error) }, 'try again'), unknown: true }]
  }
}

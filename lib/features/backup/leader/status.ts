/**
 * Derives the status of off-site backups, and their problems (the alerts that `skein status` lists), from the cluster state. A
 * "run" is one off-site backup. Pure.
 */

import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered, unknownBecause } from '../../../control/manager/problem-outcome.js'
import type { WorkProgress } from '../../../control/manager/work-progress.js'
import { isOverdue, nextRunMs } from '../../../model/data/off-site.js'
import { ageText } from '../../../model/data/transfer.js'
import { formatRoundedDuration } from '../../../model/nodes/host-measures.js'
import { qualifiedName } from '../../../model/tenants/namespace.js'
import type { BackupStatus } from '../../../protocol/contract/data/off-site.js'
import { newestBackupOf } from '../../../protocol/store/resources/backup/restore-points.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { labelOf } from '../off-site/manifest.js'
import { omissionsOf } from './left-out.js'
import { endOfBackupPause, endOfMissedMounts, findBackupPauses, findCarelessScripts, findMissedMounts } from './mount-problems.js'
import { describeBindings, savedBindings } from './plan.js'

/** `finders` detect current problems. `endings` decide, for each kind of problem, what to report once it is no longer detected. */
export const backupProblems = {
  finders: [findProblems, findMissedMounts, findBackupPauses, findCarelessScripts],
  endings: { backup: endOfProblem, unsaved: endOfMissedMounts, backupPause: endOfBackupPause, backupScript: endOfMissedMounts },
}

/** The part of the status that the viewer role may read. It does not reveal where the backups are stored. */
export function backupStatus(view: StoreView, wallMs: number): BackupStatus {
  const [record, history] = [view.backupSchedule(), view.backupHistory()]
  // `good` is the newest complete, undamaged backup. `ended` and `verified` are the last scheduled attempt and the last
  // verification; an empty `failure` means success.
  const { good, running, ended, verified } = history
  const lastGood = good?.run && { name: good.run, startedAt: new Date(good.atMs), sizeBytes: good.sizeBytes }
  const status = { ...(lastGood && { lastGood }), stale: false }
  if (record === undefined) return status
  const { cron, timezone, keep, isPaused } = record
  const nextMs = nextRunMs(record, history, wallMs)
  const usual = isOverdue(record, history, wallMs) ? 'overdue' : running ? 'running' : 'waiting'
  const times = {
    ...(!running && Number.isFinite(nextMs) && { nextAt: new Date(Math.max(nextMs, wallMs)) }),
    ...(verified?.failure === '' && { verifiedAt: new Date(verified.atMs) }),
  }
  return {
    ...status,
    schedule: {
      cron,
      timezone,
      keep,
      ...(record.prune === false && { prune: false }),
      state: isPaused ? 'paused' : ended?.failure || verified?.failure ? 'failed' : usual,
      ...times,
    },
  }
}

/** Names the data that no known backup holds. Services can be deployed again, so they alone do not count as data. */
export function unsavedData(view: StoreView): readonly string[] {
  const { good } = view.backupHistory()
  const names = savedBindings(view).filter((binding) => !newestBackupOf(view, binding) && !view.volume(binding)?.isUnchanged)
  const tables = { secrets: view.secrets(), keys: view.keys(''), queues: view.queues.all() }
  const stored = Object.entries(good?.run ? {} : tables).filter(([, rows]) => !rows[Symbol.iterator]().next().done)
  return [
    ...describeBindings(view, names).map(labelOf),
    ...stored.map(([name]) => `the cluster's ${name}`),
    ...omissionsOf(view)
      .filter(({ isWritten }) => isWritten)
      .map((each) => `${each.mount} of ${qualifiedName(each, each.service)}`),
  ]
}

function* findProblems({ view, wallMs }: ProblemContext): Generator<FoundProblem> {
  const [schedule, history] = [view.backupSchedule(), view.backupHistory()]
  if (schedule === undefined) return
  const { good, running, ended, verified, pruned } = history
  const age = good?.run ? `the last successful backup is ${ageText(wallMs - good.atMs)} old` : 'there is no successful backup'
  const problem = (subject: string, title: string, reason: string, remedy: string): FoundProblem => {
    return { id: `backup/${subject}`, kind: 'backup', severity: 'warning', title, detail: joinNonEmpty(reason, age), remedy }
  }
  if (schedule.isPaused) {
    const remedy = 'run skein backups resume, unless this cluster is a test restore'
    yield problem('paused', 'The backup schedule is paused', 'this cluster was restored from a backup', remedy)
  } else if (ended?.failure)
    yield problem('run', 'The scheduled backup has failed', ended.failure, 'fix the cause; the leader retries automatically')
  else if (isOverdue(schedule, history, wallMs))
    yield problem('run', 'The scheduled backup is overdue', running ? 'a backup is in progress' : '', "see the leader's log")
  if (verified?.failure)
    yield problem(
      'verify',
      'A backup has failed its check',
      verified.failure,
      'check the target; the next backup is verified again',
    )
  if (pruned?.failure && schedule.prune !== false)
    yield problem(
      'prune',
      'Old backups cannot be removed',
      pruned.failure,
      'allow the credentials to delete objects, or turn retention off with skein backups schedule URL --no-prune',
    )
}

export function findStuckTarget({ nowMs }: ProblemContext, requests: WorkProgress): readonly FoundProblem[] {
  return requests.stuck().map(({ forMs }) => ({
    id: 'backup/target',
    kind: 'backup',
    severity: 'warning',
    title: 'The backup target does not respond',
    detail: `no request to it has finished for ${formatRoundedDuration(forMs)}`,
    remedy: "check the target and its mount, and the kernel log (dmesg) of the leader's host",
    sinceMs: nowMs - forMs,
  }))
}

/**
 * Decides how a problem that is no longer detected has ended. Changing the schedule can hide a failed or overdue backup, so that
 * problem counts as recovered only if a backup has succeeded since it began.
 */
function endOfProblem({ view, nowMs, wallMs }: ProblemContext, subject: string, sinceMs: number): ProblemOutcome {
  if (view.backupSchedule() === undefined) return closedBecause('the schedule was removed')
  const { atMs = 0 } = view.backupHistory().succeeded ?? {}
  return subject !== 'run' || wallMs - atMs <= nowMs - sinceMs ? recovered : unknownBecause('no backup has succeeded since')
}

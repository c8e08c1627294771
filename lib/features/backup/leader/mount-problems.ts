/**
 * Reports problems (built-in alerts) about off-site backups: mounts that they miss, volumes whose tasks they pause for long, and
 * backup scripts that can hide a failure. The `endOf` functions decide when such a problem is resolved.
 */

import { dayMs } from '../../../base/clock.js'
import { listSome } from '../../../base/text/list-some.js'
import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered } from '../../../control/manager/problem-outcome.js'
import { backupModesOf } from '../../../control/orchestrator/volumes/backup-modes.js'
import { knownBackups } from '../../../model/data/known-backups.js'
import { longPauseMs, modesAdvice, pauseText } from '../../../model/data/restore-point.js'
import { describeData } from '../../../model/data/volume.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import type { Service } from '../../../model/spec/service.js'
import { namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'
import type { LeftOut } from '../../../protocol/contract/data/off-site.js'
import { newestBackupOf } from '../../../protocol/store/resources/backup/restore-points.js'
import { namespaceOfData } from '../../../protocol/store/resources/volume/queries.js'
import { omissionsOf } from './left-out.js'
import { carelessScripts } from './plan.js'
import { unsavedFiles } from './project-files.js'
import { errexitAdvice, pipefailAdvice, pipefailCheck } from './script-risks.js'

/** Without a schedule, backups count as in use for this long after the last one. That covers a weekly cron job. */
const inUseMs = 8 * dayMs
const notInUse = closedBecause('the cluster no longer takes off-site backups')

export function* findMissedMounts(context: ProblemContext): Generator<FoundProblem> {
  if (!takesBackups(context)) return
  const missed = new Map<Service, readonly LeftOut[]>()
  for (const each of [...omissionsOf(context.view).filter(({ isWritten }) => isWritten), ...unsavedFiles(context.view)]) {
    const service = context.view.serviceByName(each.service, namespaceOf(each))
    if (service === undefined || isOneOff(service.spec)) continue
    missed.set(service, [...(missed.get(service) ?? []), each])
  }
  for (const [service, mounts] of missed)
    yield {
      id: `unsaved/${service.id}`,
      kind: 'backup',
      severity: 'warning',
      title: `Backups miss ${listSome(mounts.map(({ mount }) => mount))} of ${qualifiedName(service, service.spec.name)}`,
      detail: joinNonEmpty(...mounts.map(({ mount, why }) => `${mount}: ${why}`)),
      remedy: joinNonEmpty(
        ...new Set(mounts.map(({ cure }) => cure)),
        'if the data needs no backup, set its path to skip in x-skein-backup.volumes',
      ),
      scope: namespaceOf(service),
      service: service.id,
    }
}

export function endOfMissedMounts(context: ProblemContext, service: string): ProblemOutcome {
  if (context.view.service(service) === undefined) return closedBecause('the service was removed')
  return takesBackups(context) ? recovered : notInUse
}

export function* findBackupPauses(context: ProblemContext): Generator<FoundProblem> {
  if (!takesBackups(context)) return
  const { view } = context
  // Volumes that are saved together share one pause.
  const seen = new Set<string>()
  for (const { name } of view.volumes()) {
    const { id, pausedMs = 0 } = newestBackupOf(view, name) ?? {}
    const pause = `${id} ${pausedMs}`
    if (pausedMs < longPauseMs || seen.has(pause) || backupModesOf(view)(name).mode !== 'pause') continue
    seen.add(pause)
    yield {
      id: `backupPause/${name}`,
      kind: 'backup',
      severity: 'warning',
      title: `The backup of the ${describeData(name)} paused its tasks for ${pauseText(pausedMs)}`,
      detail: `the backup ${id} read every changed file during the pause`,
      remedy: modesAdvice,
      scope: namespaceOfData(view, name),
    }
  }
}

export function endOfBackupPause(context: ProblemContext, name: string): ProblemOutcome {
  if (!takesBackups(context)) return notInUse
  const backup = newestBackupOf(context.view, name)
  if (backup === undefined) return closedBecause('the backup is gone')
  return (backup.pausedMs ?? 0) < longPauseMs ? recovered : closedBecause('the volume has another backup mode, or was removed')
}

/** Nobody reads the result of a scheduled backup, so its warning is listed too. */
export function* findCarelessScripts({ view }: ProblemContext): Generator<FoundProblem> {
  if (view.backupSchedule() === undefined) return
  const names = Array.from(view.volumes(), ({ name }) => name)
  // `by` is the service and setting that chose the volume's backup mode. A recorded finding counts only while that command still
  // has a pipeline.
  const piped = (view.backupHistory().withoutPipefail ?? [])
    .map(backupModesOf(view))
    .flatMap(({ mode, by }) => (mode === 'command' && by && pipefailCheck(by.setting.command ?? []) ? by : []))
  const causes = new Map<Service, { readonly cause: string; readonly remedy: string }>()
  for (const { service } of piped) causes.set(service, { cause: 'runs a pipeline without pipefail', remedy: pipefailAdvice })
  for (const { service } of carelessScripts(view, names))
    causes.set(service, { cause: 'continues after a failed command', remedy: errexitAdvice })
  for (const [service, { cause, remedy }] of causes)
    yield {
      id: `backupScript/${service.id}`,
      kind: 'backup',
      severity: 'warning',
      title: `The backup script of ${qualifiedName(service, service.spec.name)} can hide a failure`,
      detail: `it ${cause}, so a partial dump counts as complete and replaces good backups`,
      remedy,
      scope: namespaceOf(service),
      service: service.id,
    }
}

/** True if backups are scheduled, or one was taken recently. */
function takesBackups({ view, wallMs }: ProblemContext): boolean {
  const isRecent = knownBackups(view.backupHistory()).some(({ atMs }) => wallMs - atMs < inUseMs)
  return view.backupSchedule() !== undefined || isRecent
}

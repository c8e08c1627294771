/**
 * Records that a service has finished its work, which is a job's run, a one-time task or a pre-deploy command. The record outlives
 * the tasks, so that neither a rollback nor a restore repeats the work. Every manager computes it. Pure.
 */

import { isOneOff } from '../../../../model/spec/one-off.js'
import type { Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { modeOfService } from '../../../../model/stacks/stack-mode.js'
import { isSkipped, keptRunning, runsToCompletion } from '../../../../model/tasks/short-runs.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { isMigration } from './migrations.js'

export function hasFinished(service: Service): boolean {
  const { spec, specVersion, finishedVersion, preDeployedVersion } = service
  if (runsToCompletion(spec)) return finishedVersion === specVersion || isSkipped(service)
  return spec.preDeploy !== undefined && preDeployedVersion === specVersion
}

/**
 * True if a rollback must start the service although it has exited with 0, because a later task kept running. In Compose mode,
 * servers are never restarted by default, and most exit with 0 on `docker stop`.
 */
export function actsAsServer(view: StoreView, service: Service): boolean {
  const { id, spec } = service
  if (modeOfService(spec) !== 'compose' || spec.mode?.job || !runsToCompletion(spec) || isMigration(view, service)) return false
  const tasks = [...view.tasksOfService(id)]
  return tasks.slice(tasks.findLastIndex(({ observed }) => observed === 'complete') + 1).some(keptRunning)
}

/** The service with the work of its current version counted as done. */
export function asFinished(service: Service): Service {
  const { spec, specVersion } = service
  return runsToCompletion(spec)
    ? { ...service, reverted: { specVersion, isSkipped: true } }
    : { ...service, preDeployedVersion: specVersion }
}

/**
 * Sets `finishedVersion` once the last task of every slot has completed with the current program. Removes it while the version of
 * a service that is no job runs again, as after a scale, because that service may be a worker.
 */
export function recordCompletion(draft: StoreDraft, id: string): void {
  const { tables } = draft
  const service = tables.service(id)
  if (service === undefined || isOneOff(service.spec) || !runsToCompletion(service.spec)) return
  const { finishedVersion, ...unfinished } = service
  const { spec, specVersion } = service
  const runsAgain = finishedVersion === specVersion && spec.mode?.job === undefined && tables.runningOfService(id).size > 0
  if (runsAgain && !hasCompleted(tables, service)) draft.write({ kind: 'service', key: id, record: unfinished })
  else if (!hasFinished(service) && hasCompleted(tables, service))
    draft.write({ kind: 'service', key: id, record: { ...service, finishedVersion: specVersion } })
}

function hasCompleted(view: StoreView, { id, specVersion, restartedVersion = 0 }: Service): boolean {
  const spec = view.spec(id, specVersion)
  const wanted = spec?.mode.isGlobal ? 1 : (spec?.mode.replicas ?? 0)
  if (spec === undefined || wanted === 0 || view.taskCountOfService(id) < wanted) return false
  const lasts = new Map([...view.tasksOfService(id)].flatMap((task) => (task.desired === 'remove' ? [] : [[task.slot, task]])))
  return (
    lasts.size >= wanted &&
    [...lasts.values()].every((task) => {
      const own = task.observed === 'complete' && task.specVersion >= restartedVersion && view.spec(id, task.specVersion)
      return own && haveSameProgram(own, spec)
    })
  )
}

/**
 * Finds the completed task that shows that a slot (replica) has done its work although nothing runs in it: between the runs of a
 * periodic service (one whose long restart delay serves as a schedule), and after a rollback to a version that runs only once.
 */

import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { haveSameProgram } from '../../../model/spec/spec-change.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { isReverted } from '../../../model/tasks/rollout.js'
import { isPeriodic, keptRunning, lastSuccessIn, runsOnce } from '../../../model/tasks/short-runs.js'
import type { Task } from '../../../model/tasks/task.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { isSameProgram } from '../program.js'
import { isMigrating } from '../task-predicates.js'

/** True if the service is periodic, and the slot's last run was a success of the current template. */
export function hasRunPeriodically(
  view: StoreView,
  service: Service,
  spec: ResolvedServiceSpec,
  tasks: readonly Task[],
): boolean {
  const last = isPeriodic(service.spec) ? lastSuccessIn(tasks) : undefined
  return last !== undefined && isSameProgram(view, service, spec, last.specVersion)
}

/** True if a rollback of the service or its stack has restored a version that runs once. */
export function restoresSingleRun(service: Service): boolean {
  return runsOnce(service.spec) && (service.rollout?.rollback !== undefined || isReverted(service))
}

/** The task that has already done the work of the restored version. An old migration must not run on a newer schema. */
export function finishedBeforeRollback(view: StoreView, service: Service, tasks: readonly Task[]): Task | undefined {
  if (!restoresSingleRun(service) || tasks.some((task) => isMigrating(view, task))) return undefined
  return restoredRunOf(view, service, tasks)
}

/** True if a rollback does not run the restored version again, although a later version may have overwritten its work. */
export function skipsRestoredRun(view: StoreView, service: Service): boolean {
  if (!restoresSingleRun(service)) return false
  return [...view.taskCounts(service.id).eventful].some((slot) => {
    const tasks = [...view.tasksOfSlot(service.id, slot)]
    const finished = restoredRunOf(view, service, tasks)
    if (finished === undefined || finished.specVersion >= (service.rollout ?? service).specVersion) return false
    return tasks.some(({ generation, node }) => generation > finished.generation && node !== undefined)
  })
}

function restoredRunOf(view: StoreView, service: Service, tasks: readonly Task[]): Task | undefined {
  const finished = finishedRunOf(view, tasks, service.rollout?.rollback?.to ?? (service.rollout ?? service).specVersion)
  if (finished === undefined || modeOfService(service.spec) !== 'compose') return finished
  // In Compose mode servers have this restart policy by default, and most exit with 0 on `docker stop`.
  return tasks.some((task) => task.generation > finished.generation && keptRunning(task)) ? undefined : finished
}

/** The tasks that the functions above may need, however short the task history is. */
export function runsToKeep(view: StoreView, tasks: readonly Task[]): readonly (Task | undefined)[] {
  const service = view.service(tasks.find(({ observed }) => observed === 'complete')?.service ?? '')
  if (service === undefined || service.spec.mode?.job !== undefined) return []
  const restorable = [service, ...(service.kept ?? [])].map(({ specVersion }) => finishedRunOf(view, tasks, specVersion))
  return isPeriodic(service.spec) ? [...restorable, lastSuccessIn(tasks)] : restorable
}

/** The last task up to this version that had its template, if that task completed and was not to be restarted. */
function finishedRunOf(view: StoreView, tasks: readonly Task[], specVersion: number): Task | undefined {
  const wanted = view.spec(tasks[0]?.service ?? '', specVersion)
  if (wanted?.restart.when !== 'none') return undefined
  const last = tasks.findLast((task) => {
    const own = task.specVersion <= specVersion && task.desired !== 'remove' && view.spec(task.service, task.specVersion)
    return own && haveSameProgram(own, wanted)
  })
  return last?.observed === 'complete' ? last : undefined
}

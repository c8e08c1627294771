/** Decides which of the task states that a worker reports are recorded. Pure. */

import { SkeinError } from '../../base/errors.js'
import type { TaskObservation } from '../../model/command.js'
import { changesHealth } from '../../model/spec/health.js'
import { canAdvance, isOtherTask, type TaskState } from '../../model/tasks/task.js'
import { reportedStates, type TaskReport } from '../../protocol/contract/peers/session.js'
import { storedPartOf } from '../../protocol/contract/peers/worker-rows.js'
import type { StoreView } from '../../protocol/store/view.js'

const workerStates: ReadonlySet<TaskState> = new Set(reportedStates)

/** Splits a worker's reports into updates to record and ids of tasks that the worker must forget. */
export function updatesOf(view: StoreView, node: string, reports: readonly TaskReport[]) {
  const forget: string[] = []
  const updates: [number, TaskObservation][] = []
  for (const report of reports) {
    const { id, state } = report
    if (!workerStates.has(state)) {
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `report of ${id}: a worker may not report the state ${state}`, {
        path: 'reports.state',
      })
    }
    const task = view.taskById(id)
    // After recovery from older state, a task id may have been reissued to another node. This worker must then stop its copy.
    if (task === undefined || task.node !== node) {
      forget.push(id)
      continue
    }
    // The worker replaces that task when it receives the assignment.
    if (isOtherTask(task, report)) continue
    const update = { task: task.handle, ...storedPartOf(report) }
    if (canAdvance(task.observed, state) || changesHealth(task, update)) updates.push([task.handle, update])
  }
  return { updates, forget }
}

import { exhaustedTask } from '../../../../lib/control/orchestrator/slot-end.js'
import { isTerminal, type Task } from '../../../../lib/model/tasks/task.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

/** True for the failed task of a slot (replica) that its restart policy will not restart again. */
export function isExhausted(view: StoreView, task: Task): boolean {
  return isTerminal(task.observed) && exhaustedTask(view, task.service, task.slot)?.handle === task.handle
}

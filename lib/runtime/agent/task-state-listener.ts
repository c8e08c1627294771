import type { AssignedTask, TaskReport } from '../../protocol/contract/peers/session.js'

/** Observes the states of this node's tasks. The methods are called synchronously and must not throw. */
export interface TaskStateListener {
  /** Called when a task is added or restored, and whenever its observed or desired state changes. */
  saw(task: AssignedTask, report: TaskReport): void
  /** Called when a task has been removed from this node. */
  gone(id: string): void
}

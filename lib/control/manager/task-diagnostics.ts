/**
 * Explains to the API why a task is pending or was not restarted, like the error column of `docker service ps`. The scheduler's
 * reports exist only in the leader's memory, so they cannot be read from the replicated store.
 */
import { isTerminal } from '../../model/tasks/task.js'
import type { Store } from '../../protocol/store/store.js'
import { describeReason, pendingReasonOf } from '../../scheduler/index.js'
import { awaitsPredecessor, isCurrent, parkedText, slotEnd } from '../orchestrator/index.js'
import type { FeatureDeps } from './feature-list.js'
import type { LeaderTerm } from './leader-term.js'

type TaskDiagnostics = Pick<FeatureDeps, 'placement' | 'queuePosition' | 'waitsFor' | 'pendingReason' | 'current' | 'slotEnd'>

export function taskDiagnostics(store: Store, reconciler: () => LeaderTerm['reconciler'] | undefined): TaskDiagnostics {
  return {
    placement: (task) => {
      const report = reconciler()?.placementReport(task.handle)
      if (report === undefined) return undefined
      return {
        evaluated: report.evaluated,
        reasons: report.reasons.map((reason) => ({ nodes: reason.nodes, reason: describeReason(reason) })),
      }
    },
    queuePosition: (task) => reconciler()?.placementReport(task.handle)?.queuePosition,
    waitsFor: ({ handle }) => reconciler()?.waitsFor(handle),
    pendingReason: (task) => {
      const report = reconciler()?.placementReport(task.handle)
      const reason = report && pendingReasonOf(store.view(), task, report)
      if (reason?.code === 'unschedulable' && awaitsPredecessor(store.view(), task))
        return { code: 'other', detail: reconciler()?.waitsFor(task.handle) ?? 'waits for the task before it to stop' }
      if (reason !== undefined) return reason
      // The scheduler has no report on a task that waits for the node with its data.
      const detail = parkedText(store.view(), task)
      return detail === undefined ? undefined : { code: 'other', detail }
    },
    current: isCurrent,
    slotEnd: (view, task) => {
      const end = isTerminal(task.observed) ? slotEnd(view, task.service, task.slot) : undefined
      return end?.task.handle === task.handle ? end.kind : undefined
    },
  }
}

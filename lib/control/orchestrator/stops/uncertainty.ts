/** Explains why the leader cannot tell whether a task works. Pure. */

import { awaitsReport, gapOf, isOpen, type NodeReports, unobservedText } from '../../../model/tasks/reports.js'
import type { Task } from '../../../model/tasks/task.js'
import type { StoreView } from '../../../protocol/store/view.js'

export interface TaskUncertainty {
  readonly why: string
  /** The node will soon report or be marked down. An outage of an engine or a tunnel has no such limit. */
  readonly isBrief: boolean
}

export const nodeUnreported: TaskUncertainty = { why: 'its node has not reported to the leader yet', isBrief: true }
export const brokenTunnel: TaskUncertainty = { why: 'a tunnel of its routed network is broken', isBrief: false }
const unresponsive: TaskUncertainty = { why: 'its node is unresponsive', isBrief: true }

/** Undefined if the task's record can be trusted, or if the task has lost its node and so counts as not working. */
export function uncertaintyOf(view: StoreView, reports: NodeReports, task: Task): TaskUncertainty | undefined {
  const node = view.node(task.node ?? '')
  if (node === undefined || node.state === 'down') return undefined
  // A gap is a time in which the node cannot observe the task, as while its container engine is down. An open gap still lasts.
  const gap = gapOf(reports, task)
  if (isOpen(gap)) return { why: gap.why, isBrief: false }
  if (node.state !== 'ready') return unresponsive
  // A new leader learns of unobserved tasks only from heartbeats, so wait for this node's. Heartbeats without an observation
  // report count too. `assumedUntilMs` is the time up to which this leader merely assumes reports, so any real report goes beyond
  // it.
  const { assumedUntilMs } = reports
  return assumedUntilMs !== undefined && awaitsReport(reports, { node: node.id }, assumedUntilMs, 1) ? nodeUnreported : undefined
}

export function waitText(view: StoreView, task: Task, uncertainty: TaskUncertainty): string {
  const [service, node] = [view.service(task.service), view.node(task.node ?? '')]
  return unobservedText(`${service?.spec.name}.${task.slot} on ${node?.name}`, uncertainty)
}

/** A task has run until some time only if its node has reported since. The leader's clock alone says nothing about a stalled node. */

import type { Task } from '../../model/tasks/task.js'

export interface Reports {
  /** The leader time up to which the failures of the node's tasks are in the tables. */
  reportedUntilMs(node: string): number
  /** Asks for a report right after `atMs`, and for another plan once it has come. It never affects the current plan. */
  requestReport(node: string, atMs: number): void
}

/** For forecasts, which assume that every node reports at once. */
export const instantReports: Reports = { reportedUntilMs: () => Number.POSITIVE_INFINITY, requestReport() {} }

/** True until the task's node has reported on the whole period. Call it before the period ends too, so that the report is prompt. */
export function awaitsReport(reports: Reports, { node }: Pick<Task, 'node'>, fromMs: number, periodMs: number): boolean {
  if (node === undefined || periodMs === 0 || reports.reportedUntilMs(node) >= fromMs + periodMs) return false
  reports.requestReport(node, fromMs + periodMs)
  return true
}

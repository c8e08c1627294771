/**
 * Lets the leader confirm that a task has really run for a period, such as a rollout's `monitorMs`. The task's node must have
 * observed it throughout, and reported afterwards. Elapsed time alone is not enough, because the node may have stalled. Nor is a
 * heartbeat, because the node's Docker engine may be unreachable.
 */

import { type Task, taskId } from './task.js'

/** The time in which a node could not observe a task, on the leader's clock. Several gaps of a task count as one. */
export interface ObservationGap {
  readonly sinceMs: number
  /** Absent while the gap lasts. */
  readonly untilMs?: number
  readonly why: string
}

/** By task id. */
export type ObservationGaps = ReadonlyMap<string, ObservationGap>

export interface NodeReports {
  /** The time, on the leader's clock, up to which any failure of the node's tasks has reached the cluster state. */
  reportedUntilMs(node: string): number
  /**
   * Asks the node for a report right after `atMs`, and makes the leader plan again once it has come. It never affects the current
   * plan.
   */
  requestReport(node: string, atMs: number): void
  gapsOn(node: string): ObservationGaps
  /** Up to this time a new leader assumes the reports, instead of waiting for them. */
  readonly assumedUntilMs?: number
}

/** A task, or any task without a gap on a node. */
export type ReportedTask = Pick<Task, 'node'> | Pick<Task, 'node' | 'service' | 'slot' | 'generation'>

/**
 * A new leader assumes that a node had reported until this long ago. By default, a node that is unresponsive for longer is down.
 */
export const assumedReportAgeMs = 60_000

export const noGaps: ObservationGaps = new Map()

/** For forecasts, which assume that every node reports at once. */
export const instantReports: NodeReports = {
  reportedUntilMs: () => Number.POSITIVE_INFINITY,
  requestReport() {},
  gapsOn: () => noGaps,
}

/**
 * True until the task's node has reported on the whole period. As a side effect, it requests that report. Call it before the
 * period ends too, so that the report is prompt.
 */
export function awaitsReport(reports: NodeReports, task: ReportedTask, fromMs: number, periodMs: number): boolean {
  if (task.node === undefined || periodMs === 0) return false
  const endMs = periodEndMs(gapOf(reports, task), fromMs, periodMs)
  if (endMs === Number.POSITIVE_INFINITY) return true
  if (reports.reportedUntilMs(task.node) >= endMs) return false
  reports.requestReport(task.node, endMs)
  return true
}

export function gapOf(reports: Pick<NodeReports, 'gapsOn'>, task: ReportedTask): ObservationGap | undefined {
  const gaps = task.node === undefined ? noGaps : reports.gapsOn(task.node)
  return gaps.size > 0 && 'slot' in task ? gaps.get(taskId(task)) : undefined
}

/** A period that a gap interrupts begins again after the gap. Its end is infinite while the gap lasts. */
export function periodEndMs(gap: ObservationGap | undefined, fromMs: number, periodMs: number): number {
  if (gap === undefined || fromMs + periodMs <= gap.sinceMs) return fromMs + periodMs
  return Math.max(fromMs, gap.untilMs ?? Number.POSITIVE_INFINITY) + periodMs
}

export function isOpen(gap: ObservationGap | undefined): gap is ObservationGap {
  return gap !== undefined && gap.untilMs === undefined
}

/** For a version that has had a gap. The gap may still last, so a new leader assumes nothing about its tasks. */
export function withoutAssumptions(reports: NodeReports): NodeReports {
  const { assumedUntilMs = 0 } = reports
  return {
    reportedUntilMs: (node) => (reports.reportedUntilMs(node) > assumedUntilMs ? reports.reportedUntilMs(node) : 0),
    requestReport: (node, atMs) => reports.requestReport(node, Math.max(atMs, assumedUntilMs + 1)),
    gapsOn: (node) => reports.gapsOn(node),
    assumedUntilMs,
  }
}

/** Why a rollout or a deploy waits. @param task Such as `web.1 on host-2`. */
export function unobservedText(task: string, { why }: Pick<ObservationGap, 'why'>): string {
  return `waits until ${task} can be observed again: ${why}`
}

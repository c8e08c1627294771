/**
 * A self-fencing task stops by itself when its node loses contact with the managers. The leader computes here when such a task
 * has certainly stopped, so that its replacement can start safely. The node must have been silent for `selfFenceAfterMs`, plus
 * the stop grace period, plus margins for clock drift and the kill.
 */
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import type { NodeReports } from '../../model/tasks/reports.js'
import { isTerminal, type Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'

/**
 * Milliseconds since this leader last replied to the node, or since its term began.
 * Measured on the monotonic clock, because the wall clock can jump.
 */
export interface NodeSilence {
  (node: string): number
  /** True until the node has reported its tasks to this leader. Until then the tables may be out of date about them. */
  readonly isUnreported?: (node: string) => boolean
  /** Default: `instantReports`. */
  readonly reports?: NodeReports
}

/** Treats every node as just contacted, so a task counts as stopped only when its node reports that. */
export const noSilence: NodeSilence = () => 0

/** The largest relative clock drift assumed. A quartz clock drifts about a thousandth as much. */
const clockDriftMax = 0.01
/** A margin for the kill after the grace period, because the killing process may be scheduled late. */
const killTimeMs = 2_000

/** How long the node must be silent before the task has certainly stopped. */
export function fencedAfterMs({ stopGraceMs }: ResolvedServiceSpec['task'], selfFenceAfterMs: number): number {
  // Our clock may be fast where the worker's is slow.
  const drift = (1 + clockDriftMax) / (1 - clockDriftMax)
  return Math.ceil((selfFenceAfterMs + stopGraceMs) * drift) + killTimeMs
}

/** True if the task stops when its node loses the managers. Uses the task's own spec version, because the worker does too. */
export function fencesItself(view: StoreView, task: Task): boolean {
  return view.spec(task.service, task.specVersion)?.task.selfFenceAfterMs !== undefined
}

/** Milliseconds until the task has certainly stopped if its node stays silent. 0 if it has stopped or is not self-fencing. */
export function fencedInMs(view: StoreView, task: Task, silence: NodeSilence): number {
  if (task.node === undefined || isReportedEnded(view, task)) return 0
  const spec = view.spec(task.service, task.specVersion)?.task
  if (spec?.selfFenceAfterMs === undefined) return 0
  return Math.max(0, fencedAfterMs(spec, spec.selfFenceAfterMs) - silence(task.node))
}

/**
 * The leader sets `orphaned` without a report. For an existing node it waits for the fence first, but removing a node orphans its
 * tasks at once, so those tasks may still run.
 */
function isReportedEnded(view: StoreView, { observed, node }: Task): boolean {
  return isTerminal(observed) && (observed !== 'orphaned' || (node !== undefined && view.node(node) !== undefined))
}

/**
 * The time by which all these tasks have certainly stopped, or -Infinity if they already have.
 * Each contact with a task's node postpones this time, until the node reports the task's end.
 */
export function fencedUntilMs(view: StoreView, tasks: readonly Task[], silence: NodeSilence, nowMs: number): number {
  const inMs = tasks.reduce((most, task) => Math.max(most, fencedInMs(view, task, silence)), 0)
  return inMs === 0 ? Number.NEGATIVE_INFINITY : nowMs + inMs
}

/**
 * Runs the scheduler synchronously for tests, and collects its operations without applying them. A group is the pending tasks of
 * one service version.
 */
import type { Op } from '../../../lib/protocol/store/command.js'
import type { StoreView } from '../../../lib/protocol/store/view.js'
import type { PlacementReport } from '../../../lib/scheduler/explain.js'
import { placementSteps } from '../../../lib/scheduler/scheduler.js'

export interface PlacementOptions {
  /** Called between steps. Returning true ends the plan early and sets `more`. */
  readonly shouldYield?: () => boolean
}

export interface PlacementPlan {
  readonly ops: readonly Op[]
  /** Reports for the groups that have unplaced tasks, keyed by `groupKeyOf(task)`. */
  readonly explanations: ReadonlyMap<string, PlacementReport>
  /** True if planning stopped early. Apply `ops` and plan again. */
  readonly more: boolean
}

/** Plans everything that is pending, or as much as `shouldYield` allows. */
export function planPlacement(
  view: StoreView,
  nowMs: number,
  { shouldYield = () => false }: PlacementOptions = {},
): PlacementPlan {
  const ops: Op[] = []
  const explanations = new Map<string, PlacementReport>()
  for (const step of placementSteps(view, nowMs)) {
    ops.push(...step.ops)
    if (step.report !== undefined) explanations.set(step.report.group, step.report)
    if (shouldYield()) return { ops, explanations, more: true }
  }
  return { ops, explanations, more: false }
}

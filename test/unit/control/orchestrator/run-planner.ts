import { earlier } from '../../../../lib/base/clock.js'
import type { Planner, PlanStep } from '../../../../lib/control/orchestrator/plan.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

export interface Plan extends PlanStep {
  /** True if planning stopped early. Apply `ops` and plan again. */
  readonly more: boolean
}

/**
 * Runs a planner (a pure function from the store's tables to operations) until it finishes or `shouldYield` returns true.
 * Collects its operations, without applying them, and the earliest time at which it wants to run again.
 */
export function runPlanner(planner: Planner, view: StoreView, nowMs: number, shouldYield = (): boolean => false): Plan {
  const ops: Op[] = []
  let wakeAtMs: number | undefined
  for (const step of planner(view, nowMs)) {
    ops.push(...step.ops)
    wakeAtMs = earlier(wakeAtMs, step.wakeAtMs)
    if (shouldYield()) return { ops, wakeAtMs, more: true }
  }
  return { ops, wakeAtMs, more: false }
}

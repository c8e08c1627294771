import type { PlanStep } from '../../../../../lib/control/orchestrator/plan.js'
import { skippedPlans } from '../../../../../lib/control/orchestrator/rollout/resting-service.js'

/**
 * Verifies an optimisation: the planner skips services that it expects to need no action. Until disposed, this plans every
 * service skipped in this process anyway, and calls `fail` if that yields an operation or a timer.
 */
export function checkSkippedPlans(fail: (message: string) => void): Disposable {
  const check = (plan: unknown): void => {
    for (const step of plan as Iterable<PlanStep>)
      if (step.ops.length > 0 || step.wakeAtMs !== undefined) fail(`a skipped service needs ${JSON.stringify(step)}`)
  }
  skippedPlans.subscribe(check)
  return { [Symbol.dispose]: () => void skippedPlans.unsubscribe(check) }
}

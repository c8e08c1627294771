import type { PlanStep } from '../../../../lib/control/orchestrator/plan.js'
import { skippedPlans } from '../../../../lib/control/orchestrator/rollout/resting-service.js'

/** Plans every service that a planner in this process skips, and calls `fail` for an operation or a timer. */
export function checkSkippedPlans(fail: (message: string) => void): Disposable {
  const check = (plan: unknown): void => {
    for (const step of plan as Iterable<PlanStep>)
      if (step.ops.length > 0 || step.wakeAtMs !== undefined) fail(`a skipped service needs ${JSON.stringify(step)}`)
  }
  skippedPlans.subscribe(check)
  return { [Symbol.dispose]: () => void skippedPlans.unsubscribe(check) }
}

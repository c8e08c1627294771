/**
 * Implements `npm run model-check -- --compare DIR`. In every state that the model checker visits, it also runs the service
 * planner of another build, and counts the plans that change tasks differently.
 */
import { isDeepStrictEqual } from 'node:util'
import { planServices } from '../../../lib/control/orchestrator/index.js'
import type { PlanStep } from '../../../lib/control/orchestrator/plan.js'
import type { Op } from '../../../lib/protocol/store/command.js'
import type { Scope } from './scopes.js'
import { Stepper } from './steps.js'

/**
 * Returns a `Stepper`, which advances the simulated cluster `scope`, and a summary of the differences. The cluster follows this
 * build's plans. Each kind of difference is listed with the first sequence of commands and faults (`history`) that led to it.
 */
export function comparingStepper(scope: Scope, other: typeof planServices): { stepper: Stepper; summary(): readonly string[] } {
  const differences = new Map<string, { readonly count: number; readonly history: string }>()
  let plans = 0
  let historyOf = (): string => ''
  const stepper = new Stepper(scope, function* (...args) {
    const steps = [...planServices(...args)]
    const [ours, theirs] = [decisionsIn(steps), decisionsIn([...other(...args)])]
    plans++
    if (!isDeepStrictEqual(ours, theirs)) {
      const kind = `${kindOf(ours)} in place of ${kindOf(theirs)}`
      const { count = 0, history = historyOf() } = differences.get(kind) ?? {}
      differences.set(kind, { count: count + 1, history })
    }
    yield* steps
  })
  historyOf = () => stepper.state.environment.history.join()
  const summary = () => [
    `${[...differences.values()].reduce((sum, { count }) => sum + count, 0)} of ${plans} plans differ`,
    ...Array.from(differences, ([kind, { count, history }]) => `${count} times ${kind}, first after '${history}'`),
  ]
  return { stepper, summary }
}

function decisionsIn(steps: readonly PlanStep[]): readonly Op[] {
  return steps.flatMap(({ ops }) => ops).filter(({ op }) => op.startsWith('tasks.') || op === 'service.update')
}

/** Summarises a plan by its kinds of operation. A change of tasks' desired state is named by that state. */
function kindOf(ops: readonly Op[]): string {
  return [...new Set(ops.map((op) => (op.op === 'tasks.desire' ? op.desired : op.op)))].join('+') || 'nothing'
}

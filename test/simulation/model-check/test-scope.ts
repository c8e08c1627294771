import t from 'tap'
import { type Scope, scopes } from './scopes.js'
import { search } from './search.js'
import { Stepper } from './steps.js'

/**
 * Declares a test that model-checks the orchestrator in one "scope" (a small simulated cluster with one service). It runs the
 * real orchestration logic on sequences of up to `depth` commands and faults, such as a deploy, drain, task crash or lost host.
 *
 * It fails with a replay command for each violated property: for example, the last working task is stopped needlessly, a healthy
 * version is declared failed, a broken one is accepted, or the service does not converge after the faults end.
 */
export function testScope(name: string, depth: number): void {
  t.setTimeout(0)
  t.test(`all properties hold in the scope ${name}, to depth ${depth}`, { timeout: 1_800_000 }, async (t) => {
    const { states, counterexamples } = search(new Stepper(scopes[name] as Scope), { depth })
    t.ok(states > 100, `${states} states were searched`)
    for (const { message, history } of counterexamples)
      t.fail(message, { replay: `npm run model-check -- --scope ${name} --replay '${history}'` })
  })
}

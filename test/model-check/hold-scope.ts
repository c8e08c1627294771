import t from 'tap'
import { type Scope, scopes } from './scopes.js'
import { search } from './search.js'
import { Stepper } from './steps.js'

export function holdScope(name: string, depth: number): void {
  t.setTimeout(0)
  t.test(`all properties hold in the scope ${name}, to depth ${depth}`, { timeout: 1_800_000 }, async (t) => {
    const { states, counterexamples } = search(new Stepper(scopes[name] as Scope), { depth })
    t.ok(states > 100, `${states} states were searched`)
    for (const { message, history } of counterexamples)
      t.fail(message, { replay: `npm run model-check -- --scope ${name} --replay '${history}'` })
  })
}

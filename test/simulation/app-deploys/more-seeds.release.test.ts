/** Runs every cell of the simulation of app deploys with twelve seeds. `main.ts` lists what makes a run fail. */
import t from 'tap'
import { failures, runsOf } from './matrix.js'

t.test('every deploy pattern has its expected outcome, with 12 seeds', { timeout: 890_000 }, async (t) => {
  t.strictSame([...failures(runsOf(12))], [])
})

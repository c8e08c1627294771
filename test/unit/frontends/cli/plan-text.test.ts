import t from 'tap'
import { planLines } from '../../../../lib/frontends/cli/print/plan-text.js'

t.test("a plan's advice does not blame capacity for a task that its volume keeps on a node", async (t) => {
  const unplaced = { count: 1, why: '2 nodes lack the volume db', remedy: 'move the data' }
  const lines = planLines({ name: 'db', action: 'update', changes: [], steps: [], isCut: false, leastRunning: 0, unplaced })
  t.equal(lines.at(-1), '    to fix that: move the data')
})

/**
 * A short run of the simulation in which a platform redeploys an app that embeds skein. `failures(count, firstSeed)` yields a
 * line for each simulated deploy that fails its checks. The guide's table of outcomes is generated from the same simulation.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { failures, guide, withTable } from './matrix.js'

t.test('every deploy pattern has its expected outcome', async (t) => {
  t.strictSame([...failures(5)], [])
})

t.test('the table in the guide is current', async (t) => {
  const text = readFileSync(guide, 'utf8')
  t.match(text, /^\| Pattern /m)
  t.equal(text, withTable(text), 'npm run app-deploys -- --write regenerates it')
})

t.test('managers that stop together on slow disks do not pass leadership back and forth', async (t) => {
  t.strictSame([...failures(1, 38)], [])
})

/**
 * Tests that the cluster's cache never returns an overwritten or deleted value. `Simulation` runs four real clients and the
 * leader's handlers for 20 s of virtual time. They get, set, delete and load a few keys under seeded elections, partitions and
 * delays. A read is listed in `stale` if a later write or delete of its key had resolved before the read began.
 *
 * Each of `bugs` removes one safeguard, such as the leadership check, to prove that the simulation would notice.
 */
import t from 'tap'
import { bugs, Simulation } from './simulation.js'

const seeds = Array.from({ length: Number(process.env.SKEIN_SIM_SEEDS ?? 6) }, (_, at) => at + 1)

t.test('no read is stale, whatever elections, partitions and delays occur', async (t) => {
  const totals: Record<string, number> = {}
  for (const seed of seeds) {
    const { stale, counts } = await new Simulation(seed).run()
    t.strictSame(stale, [], `seed ${seed}`)
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count
  }
  // The runs must really have exercised hits, shared loads, failed calls, elections and so on.
  for (const [name, total] of Object.entries(totals)) t.ok(total > seeds.length, `${name}: ${total}`)
})

t.test('the same seed gives the same results', async (t) => {
  t.strictSame((await new Simulation(1).run()).counts, (await new Simulation(1).run()).counts)
})

for (const bug of bugs)
  t.test(`the simulation finds the planted bug: ${bug}`, async (t) => {
    for (let seed = 1; seed <= 12; seed++)
      if ((await new Simulation(seed, bug).run()).stale.length > 0) return void t.pass(`with seed ${seed}`)
    t.fail('no read was stale')
  })

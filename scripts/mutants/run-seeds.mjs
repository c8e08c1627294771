// The simulation layer. Runs the saved seeds, then seeds 1 to N, and stops at the first violated invariant.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

const [folder, count] = process.argv.slice(2)
const load = (path) => import(pathToFileURL(join(folder, path)).href)
const { simulate } = await load('lib/lab/sim/index.js')
const { knownSeeds } = await load('test/simulation/lab/sim/raft-seeds.js')
const runs = [...knownSeeds, ...Array.from({ length: Number(count) }, (_, at) => ({ seed: at + 1 }))]
for (const { seed, eventsMax, without } of runs) {
  const result = simulate({
    seed,
    ...(eventsMax === undefined ? {} : { eventsMax }),
    ...(without === undefined ? {} : { without }),
  })
  if (result.outcome === 'held') continue
  console.log(`not ok 1 - seed ${seed} ${result.check}`)
  process.exit(1)
}

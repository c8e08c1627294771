/**
 * Runs the seeded simulation of platforms redeploying an app that embeds skein. A cell is one deploy pattern (such as rolling)
 * with one disk setup (such as empty disks). A run fails if it violates Raft's safety or linearizability, if writes pause for
 * more than five seconds, if the votes do not come to rest, or if its outcome is not the expected one.
 *
 * Usage: npm run app-deploys -- [--seeds N] [--from SEED] [--only PART-OF-A-NAME] [--bail]
 */
import { parseArgs } from 'node:util'
import { failures, runsOf } from './matrix.js'

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const
const { values } = parseArgs({ options: { seeds: text, from: text, only: text, bail: flag } })
const [seeds, from] = [Number(values.seeds ?? 6), Number(values.from ?? 0)]
const runs = Number.isSafeInteger(seeds) && Number.isSafeInteger(from) && from >= 0 ? runsOf(seeds, from, values.only) : []
if (runs.length === 0) {
  console.error("--seeds takes a whole number from 1, --from one from 0, and --only a part of a cell's name")
  process.exit(2)
}
let failed = 0
for (const line of failures(runs)) {
  console.log(`FAILED ${line}`)
  failed++
  if (values.bail) break
}
const { user, system } = process.cpuUsage()
console.log(
  `${runs.length / seeds} cells, ${seeds} seeds each: ${failed} failed, in ${((user + system) / 1e6).toFixed(1)} s of CPU time`,
)
if (failed > 0) process.exitCode = 1

/**
 * Runs the seeded simulation of platforms redeploying an app that embeds skein. A cell is one deploy pattern (such as rolling)
 * with one disk setup (such as empty disks). A run fails if it violates Raft's safety, or if its outcome, such as "nothing lost",
 * is not the expected one.
 *
 * Usage: npm run app-deploys -- [--seeds N] [--from SEED] [--bail] [--write]
 * `--write` regenerates the table in docs/guides/app-deploys.md.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { failures, guide, withTable } from './matrix.js'
import { patterns, setups } from './patterns.js'

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const
const { values } = parseArgs({ options: { seeds: text, from: text, bail: flag, write: flag } })
const [seeds, from] = [Number(values.seeds ?? 20), Number(values.from ?? 0)]
if (!Number.isSafeInteger(seeds) || !Number.isSafeInteger(from) || seeds < 1 || from < 0) {
  console.error('--seeds takes a whole number from 1, and --from one from 0')
  process.exit(2)
}
let failed = 0
for (const line of failures(seeds, from)) {
  console.log(`FAILED ${line}`)
  failed++
  if (values.bail) break
}
const [cells, { user, system }] = [patterns.length * setups.length, process.cpuUsage()]
console.log(`${cells} cells, ${seeds} seeds each: ${failed} failed, in ${((user + system) / 1e6).toFixed(1)} s of CPU time`)
if (failed > 0) process.exitCode = 1
else if (values.write) writeFileSync(guide, withTable(readFileSync(guide, 'utf8')))

/**
 * `npm run model-check` searches sequences ("histories") of commands and faults ("disturbances") for one in which the
 * orchestrator's real planners violate a property. A "scope" is a small cluster with one service. Exits with 1 if a property is
 * violated, and with 2 for wrong flags.
 */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { planServices } from '../../../lib/control/orchestrator/index.js'
import { readFlags, runMain } from './command-line.js'
import { comparingStepper } from './compare.js'
import { disturbances } from './disturbances.js'
import { listOf, replay, UsageError } from './replay.js'
import { type Scope, scopes } from './scopes.js'
import { search } from './search.js'
import { Stepper } from './steps.js'

const actionNames = [...Object.keys(disturbances), 'deploy good', 'deploy hangs', 'deploy crashes']
const help = `npm run model-check -- [flags]
  --scope A,B       default: all of ${Object.keys(scopes).join(', ')}
  --depth N         the most disturbances in a history; default: 2
  --only A,B        tries only these of ${actionNames.join(', ')}
  --exact           tells states apart by their ages and ended tasks too
  --replay HISTORY  prints each step of one history, such as 'lose n1,1,scale 1'; needs one scope
  --compare DIR     counts the plans in which the built checkout in DIR decides differently`

await runMain(main)

async function main(): Promise<number> {
  const text = { type: 'string' } as const
  const flag = { type: 'boolean' } as const
  const flags = readFlags({ scope: text, depth: text, only: text, replay: text, compare: text, exact: flag, help: flag })
  if (flags.help) {
    console.log(help)
    return 0
  }
  const names = listOf('--scope', flags.scope, Object.keys(scopes)) ?? Object.keys(scopes)
  const [depth, actions] = [Number(flags.depth ?? 2), listOf('--only', flags.only, actionNames)]
  if (!Number.isInteger(depth) || depth < 1) throw new UsageError(`--depth: expected a whole number from 1, got '${flags.depth}'`)
  if (flags.replay !== undefined) {
    if (names.length !== 1) throw new UsageError('--replay needs one --scope')
    const violation = replay(new Stepper(scopes[names.join()] as Scope), flags.replay, console.log)
    console.log(violation === undefined ? 'All properties hold.' : `VIOLATED ${violation}`)
    return Number(violation !== undefined)
  }
  const other = flags.compare === undefined ? undefined : await plannerIn(flags.compare)
  let code = 0
  for (const name of names) {
    const [scope, began] = [scopes[name] as Scope, process.cpuUsage()]
    const comparing = other && comparingStepper(scope, other)
    const { states, counterexamples } = search(comparing?.stepper ?? new Stepper(scope), { depth, actions, isExact: flags.exact })
    const { user, system } = process.cpuUsage(began)
    const seconds = ((user + system) / 1e6).toFixed(1)
    console.log(`${name}, depth ${depth}: ${states} states, ${counterexamples.length} violations, ${seconds} s of CPU time`)
    for (const line of comparing?.summary() ?? []) console.log(`  ${line}`)
    for (const { message, history } of counterexamples)
      console.log(`  VIOLATED ${message}: npm run model-check -- --scope ${name} --replay '${history}'`)
    if (counterexamples.length > 0) code = 1
  }
  return code
}

async function plannerIn(dir: string): Promise<typeof planServices> {
  const file = resolve(dir, 'dist/lib/control/orchestrator/index.js')
  if (!existsSync(file)) throw new UsageError(`--compare: ${file} does not exist; build that checkout first`)
  return ((await import(pathToFileURL(file).href)) as { planServices: typeof planServices }).planServices
}

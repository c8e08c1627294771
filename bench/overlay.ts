/**
 * Compares membership with HashiCorp's memberlist, in the simulator and with real processes.
 *
 *     npm run -s bench -- overlay [--format text|json] [--only PARTS] [--sim] [--targets T3,T5] [--sizes 3,1000]
 *       [--seeds 2-4] [--members 100] [--kills 20] [--minutes 10]
 *
 * The default simulation takes a minute or two. `--sim` takes hours: 30 seeds per figure up to 1,000 members, and 4 at 10,000,
 * with each result printed as it finishes. Groups of 10,000 need up to 12 GiB. A seed gives the same run in both forms.
 *
 * `--targets`, `--sizes` and `--seeds` select what runs, in either form: `--targets T9 --sizes 10000 --seeds 1` runs one cell
 * once. These options and `--sim` skip the real processes unless `--only` is given.
 *
 * `formed,traffic`, `stopped` and `killed` (20 kills) take about two minutes each, and `loss` takes `--minutes`. Their processes
 * run only links, datagrams and SWIM. `leader-idle` and `peers-formed` run whole peers (`--members` of them).
 *
 * The memberlist figures in simulator rows are for version 0.2.2 with LAN settings. Crashes at 3 and 100 members were measured on
 * one machine. Larger groups, loss and pauses come from a model that is within 9 % of the measurements.
 */
import { type Arguments, type Part, parse } from './overlay/arguments.js'
import { nodeFlags } from './overlay/group.js'
import { leaderIdleRows } from './overlay/leader-idle.js'
import { peersFormedRows } from './overlay/peers-formed.js'
import { processRows } from './overlay/processes.js'
import { cellsToRun, simulatorRows } from './overlay/simulator.js'
import { machine, print, type Row, rowsOrFault } from './report.js'

const noCells =
  'the simulator has no such figure: its groups have 3, 100 (T9: 128), 1000 and 10000 members; the largest run only with --sim or --seeds'

function parseOrExit(args: readonly string[]): Arguments {
  try {
    const parsed = parse(args)
    if (parsed.only.has('simulator') && cellsToRun(parsed).length === 0) throw new Error(noCells)
    return parsed
  } catch (error) {
    process.stderr.write(`bench overlay: ${(error as Error).message}\n`)
    process.exit(2)
  }
}

function record(what: string, result: object): void {
  const parts = Object.entries(result).map(
    ([name, value]) => `${name} ${typeof value === 'number' ? Math.round(value * 100) / 100 : value}`,
  )
  process.stderr.write(`${what}: ${parts.join(', ')}\n`)
}

const options = parseOrExit(process.argv.slice(2))
const before = machine()
const rows: Row[] = []
const add = async (part: Part, action: () => readonly Row[] | Promise<readonly Row[]>): Promise<void> => {
  if (options.only.has(part)) rows.push(...(await rowsOrFault(part, action)))
}
await add('simulator', () => simulatorRows(options, record))
// Install handlers only now: the synchronous simulator would block them, and needs no cleanup. 'exit' listeners stop the
// processes started below.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(1))
rows.push(...(await processRows(options, record)))
await add('leader-idle', () => leaderIdleRows())
await add('peers-formed', () => peersFormedRows(options.members))
print({ machine: before, rows }, options.format, [
  "The simulator's times are virtual: what the protocol takes, not what this machine takes.",
  `Members that are processes run with ${nodeFlags.join(' ')} (docs/reference/tuning.md).`,
  'T17: failed by refusals, or by two accusers. The scheduler acts on a refusal at once; where nobody refused, after 7.5 s of silence: who is cut off for 4 s loses nothing.',
  'memberlist: 0.2.2, LAN settings; measured with real members at 3 and 100, modelled above.',
])
process.exitCode = rows.every(({ ok }) => ok !== false) ? 0 : 1

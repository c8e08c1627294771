/** This build beside the last release. It fails for a row that is worse by more than 15 %. Options: --only NAMES --runs N --format json. */
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { ReleaseYard } from '../test/cluster/releases.js'
import { lacksRelease, lastRelease } from '../test/support/earlier-releases.js'
import type { ComparedRow } from './releases/comparison.js'
import { dashboardRows } from './releases/dashboard.js'
import { callRows, idleRows, routeRows, startRows, taskRows } from './releases/measures.js'
import { proxyRows, tunnelRows } from './releases/traffic.js'
import { machine, print, type Row, readArguments, rowsOrFault } from './report.js'

const withoutRelease = lacksRelease(lastRelease)
const text = { type: 'string' } as const
const { only, ...shared } = parseArgs({ options: { only: text, format: text, runs: text } }).values
const { format, runs } = readArguments(
  Object.entries(shared).flatMap(([name, value]) => [`--${name}`, value]),
  3,
)
const parts = new Map(
  Object.entries({
    start: startRows,
    idle: idleRows,
    calls: callRows,
    route: routeRows,
    tunnel: tunnelRows,
    proxy: proxyRows,
    tasks: taskRows,
    dashboard: dashboardRows,
  }),
)
const chosen = only?.split(',') ?? [...parts.keys()]
if (!chosen.every((name) => parts.has(name))) throw new Error(`--only ${only}: expected some of ${[...parts.keys()].join(',')}`)
if (withoutRelease) throw new Error(withoutRelease)

function withSpread(row: Row | ComparedRow): Row {
  if (!('spread' in row)) return row
  const [ours, released] = [row.spread.ours, row.spread.released].map((part) => Math.round(100 * part))
  return { ...row, figure: `${row.figure} (spread ${ours} % / ${released} %)` }
}

const yard = new ReleaseYard(lastRelease)
try {
  const builds = { ours: join(import.meta.dirname, '..', 'npm'), released: dirname(yard.cli(lastRelease)) }
  const report = { machine: machine(), rows: [] as Row[] }
  for (const name of chosen) report.rows.push(...(await rowsOrFault(name, () => parts.get(name)!(builds, runs))))
  print(format === 'json' ? report : { ...report, rows: report.rows.map(withSpread) }, format, [
    `The rival is release ${lastRelease}. Both builds take turns, and each figure is a median. The ratio is this build / the rival.`,
    'The spread is the distance between the quartiles, for this build / the rival. The 100,000 tasks run once on each side.',
  ])
  process.exitCode = report.rows.every(({ ok }) => ok !== false) ? 0 : 1
} finally {
  await yard.close()
}

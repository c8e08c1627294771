/**
 * Compares each row of this build with the best earlier release, and fails if one is worse by more than 15 %.
 * Options: --only PARTS, --runs N, --format json, and --against RELEASE to compare all rows with one release.
 */
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { ReleaseYard } from '../test/cluster/releases.js'
import { type EarlierRelease, earlierReleases } from '../test/support/earlier-releases.js'
import { baselines } from './releases/baselines.js'
import { type ComparedRow, type Comparison, compared, type Pair, rowsFor } from './releases/comparison.js'
import { dashboardRows } from './releases/dashboard.js'
import { callRows, idleRows, routeRows, taskRows } from './releases/measures.js'
import { demoRows, proxyStartRows, startRows } from './releases/start-up.js'
import { proxyRows, relayRows, tunnelRows } from './releases/traffic.js'
import { machine, print, type Row, readArguments, rowsOrFault } from './report.js'

const text = { type: 'string' } as const
const { only, against, ...shared } = parseArgs({ options: { only: text, against: text, format: text, runs: text } }).values
const { format, runs } = readArguments(
  Object.entries(shared).flatMap(([name, value]) => [`--${name}`, value]),
  3,
)
/** A part may skip the rows that are not wanted. */
type Part = (builds: Pair<string>, runs: number, isWanted: (row: string) => boolean) => Promise<Comparison[]>
const parts: Record<keyof typeof baselines, Part> = {
  start: startRows,
  'proxy-start': proxyStartRows,
  demo: demoRows,
  idle: idleRows,
  calls: callRows,
  route: routeRows,
  tunnel: tunnelRows,
  proxy: proxyRows,
  tasks: taskRows,
  dashboard: dashboardRows,
}
const chosen = (only?.split(',') ?? Object.keys(parts)) as (keyof typeof parts)[]
if (!chosen.every((name) => name in parts)) throw new Error(`--only ${only}: expected some of ${Object.keys(parts).join()}`)
const onlyRelease = earlierReleases.find((release) => release === against)
if (against !== onlyRelease) throw new Error(`--against ${against}: expected one of ${earlierReleases.join()}`)

const ours = join(import.meta.dirname, '..', 'npm')

async function rowsBeside(release: EarlierRelease, part: keyof typeof parts): Promise<Row[]> {
  const yard = new ReleaseYard(release)
  try {
    const isWanted = (row: string): boolean => (onlyRelease ?? baselines[part][row]?.release ?? release) === release
    const comparisons = await parts[part]({ ours, released: dirname(yard.cli(release)) }, runs, isWanted)
    return onlyRelease ? comparisons.map((each) => compared(each, { release })) : rowsFor(release, comparisons, baselines[part])
  } finally {
    await yard.close()
  }
}

function withDetails(row: Row | ComparedRow): Row {
  if (!('spread' in row)) return row
  const [ours, released] = [row.spread.ours, row.spread.released].map((part) => Math.round(100 * part))
  return { ...row, figure: `${row.figure} (spread ${ours} % / ${released} %)` }
}

const rows: (Row | ComparedRow)[] = []
for (const part of chosen) {
  for (const release of onlyRelease ? [onlyRelease] : new Set(Object.values(baselines[part]).map(({ release }) => release)))
    rows.push(...(await rowsOrFault(`${part} beside ${release}`, () => rowsBeside(release, part))))
  if (part === 'tunnel') rows.push(...(await rowsOrFault('the relay', () => relayRows(ours, runs))))
}
print({ machine: machine(), rows: format === 'json' ? rows : rows.map(withDetails) }, format, [
  'The bar names the rival. Both builds take turns, and each figure is a median. The ratio is this build / the rival.',
  'The spread is the distance between the quartiles, for this build / the rival. The 100,000 tasks run once on each side.',
  ...rows.flatMap((row) => ('cause' in row ? `Already worse: ${row.figure}. ${row.cause}` : [])),
])
process.exitCode = rows.every(({ ok }) => ok !== false) ? 0 : 1

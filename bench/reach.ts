// npm run bench -- reach [--only NAME,NAME] [--runs 3] [--requests 100000] [--rate PER_NODE_AND_SECOND] [--format json]

import { parseArgs } from 'node:util'
import { besideCaddy } from './reach/caddy.js'
import type { Settings } from './reach/cluster.js'
import { continuity, killedProcess } from './reach/continuity.js'
import { dns } from './reach/dns.js'
import { pgbench } from './reach/pgbench.js'
import { speed } from './reach/speed.js'
import { besideRivalsByWrk } from './reach/wrk.js'
import { machine, print, type Row, readArguments, rowsOrFault } from './report.js'

const parts: Readonly<Record<string, (settings: Settings) => Promise<readonly Row[]>>> = {
  continuity,
  kill: killedProcess,
  speed,
  caddy: besideCaddy,
  wrk: besideRivalsByWrk,
  dns,
  pgbench,
}

const text = (value: string) => ({ type: 'string', default: value }) as const
const { values } = parseArgs({
  options: {
    only: text(Object.keys(parts).join()),
    runs: text('3'),
    requests: text('100000'),
    rate: text('Infinity'),
    format: text('text'),
  },
})
const { format, runs } = readArguments(['--format', values.format, '--runs', values.runs], 3)
const settings = { runs, requests: Number(values.requests), rate: Number(values.rate) }
if (!(settings.requests > 0 && settings.rate > 0)) throw new Error('--requests and --rate take numbers above 0')

const report = { machine: machine(), rows: [] as Row[] }
for (const name of values.only.split(',')) {
  const part = parts[name]
  if (part === undefined) throw new Error(`--only ${name}: known are ${Object.keys(parts).join(', ')}`)
  report.rows.push(...(await rowsOrFault(name, () => part(settings))))
}
print(report, format, [
  'Clients, proxies and servers share this machine, which narrows the gaps in speed. The rows of processor time show the proxies alone.',
])
if (report.rows.some(({ ok }) => ok === false)) process.exitCode = 1

/**
 * What an idle peer spends on measuring 100 tasks, of 100 services. One manager runs in this process, and its drivers measure and
 * do not measure in turn. `--only processes|containers`, `--tasks N` and `--seconds N` for each round change the run.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { silentLogger } from '../lib/base/logger.js'
import { createPeer, dockerDriver, processDriver, type ServiceSpec } from '../lib/index.js'
import type { RuntimeDriver } from '../lib/runtime/drivers/index.js'
import { enterLab, eventually } from '../test/support/engine.js'
import { labBlocker } from '../test/support/lab.js'
import { atMost, informationalRow, machine, median, print, type Row, readArguments, rowsOrFault, skipped } from './report.js'

const barPercent = 2
/** The first figure of processor use needs two rounds. */
const settleMs = 4_500

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    tasks: { type: 'string', default: '100' },
    seconds: { type: 'string', default: '20' },
    runs: { type: 'string', default: '5' },
    format: { type: 'string', default: 'text' },
  },
})
const { format, runs } = readArguments(['--format', values.format, '--runs', values.runs], 5)
const [tasks, seconds] = [Number(values.tasks), Number(values.seconds)]
if (!Number.isInteger(tasks) || tasks < 1 || !(seconds > 0)) throw new Error('--tasks and --seconds: expected numbers above 0')
if (![undefined, 'processes', 'containers'].includes(values.only)) throw new Error('--only: expected processes or containers')

const blocker = values.only === 'processes' ? 'not asked for' : labBlocker()
const lab = blocker === undefined ? await enterLab({ isMeasuring: true }) : undefined
const before = machine()
let isMeasuring = true

/** While the switch is off, the units report nothing. The peer then has no rows to compare, send or keep. */
function switchable(driver: RuntimeDriver): RuntimeDriver {
  const prepare = driver.prepare.bind(driver)
  driver.prepare = async (...args) => {
    const unit = await prepare(...args)
    const usage = unit.usage?.bind(unit)
    unit.usage = async () => (isMeasuring ? await usage?.() : undefined)
    return unit
  }
  return driver
}

async function percentOfCore(): Promise<number> {
  const [began, beganMs] = [process.cpuUsage(), performance.now()]
  await sleep(seconds * 1_000)
  const { user, system } = process.cpuUsage(began)
  return (user + system) / 10 / (performance.now() - beganMs)
}

async function rowsOf(kind: string, driver: RuntimeDriver, task: ServiceSpec['task']): Promise<readonly Row[]> {
  await using peer = await createPeer({ listen: '127.0.0.1:0', logger: silentLogger, drivers: [switchable(driver)] })
  isMeasuring = true
  for (let index = 0; index < tasks; index++) await peer.services.create({ name: `idle-${index}`, task })
  const isMeasured = async () =>
    (await peer.usage.get()).services.every(({ cpus, memoryBytes }) => cpus !== undefined && memoryBytes)
  await eventually('all tasks are measured', isMeasured, 600_000)
  const [measuring, resting]: [number[], number[]] = [[], []]
  for (let run = 0; run < runs; run++)
    for (const side of run % 2 === 0 ? [measuring, resting] : [resting, measuring]) {
      isMeasuring = side === measuring
      await sleep(settleMs)
      side.push(await percentOfCore())
    }
  const [on, off] = [median(measuring), median(resting)]
  const round = (percent: number): number => Math.round(percent * 100) / 100
  return [
    atMost(`measuring ${tasks} ${kind}, % of a core`, round(on - off), (barPercent * tasks) / 100, '%'),
    informationalRow(`the whole peer with ${tasks} ${kind}, % of a core`, round(on), round(off), 'less'),
  ]
}

const idle = { command: ['sleep', '100000'], stopGraceMs: 0 }
const rows: Row[] = []
if (values.only !== 'containers') rows.push(...(await rowsOrFault('processes', () => rowsOf('processes', processDriver(), idle))))
if (lab !== undefined) {
  const { socket } = await lab.sharedEngine()
  const task = { ...idle, image: 'busybox' }
  rows.push(...(await rowsOrFault('containers', () => rowsOf('containers', dockerDriver({ socket }), task))))
} else if (values.only !== 'processes') rows.push(skipped(`measuring ${tasks} containers`, `≤ ${barPercent} %`, String(blocker)))
print({ machine: before, rows }, format, [`Rival: the same peer without measuring. Medians of ${runs} turns of ${seconds} s.`])
process.exit()

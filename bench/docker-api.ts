/**
 * What Docker's clients cost: a list of 2,000 tasks, and 20 `docker` commands that wait for their services. One manager and its
 * socket run as the command line starts them. `--tasks N` and `--seconds N` change the run.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { silentLogger } from '../lib/base/logger.js'
import { connect, createPeer, inlineDriver } from '../lib/index.js'
import { enterLab, eventually } from '../test/support/engine.js'
import { cliMain } from '../test/support/engine-cli.js'
import { requestsTo } from '../test/unit/frontends/docker-api/support.js'
import { atMost, informationalRow, machine, median, print, type Row, readArguments, rowsOrFault, skipped } from './report.js'

const docker = '/usr/bin/docker'
const [services, waiters] = [20, 20]
/** The unit of the times in /proc/PID/stat. */
const tickMs = 10

const { values } = parseArgs({
  options: {
    tasks: { type: 'string', default: '2000' },
    seconds: { type: 'string', default: '10' },
    runs: { type: 'string', default: '5' },
    format: { type: 'string', default: 'text' },
  },
})
const { format, runs } = readArguments(['--format', values.format, '--runs', values.runs], 5)
const [tasks, seconds] = [Number(values.tasks), Number(values.seconds)]
if (!(tasks > 0 && tasks % services === 0 && seconds > 0))
  throw new Error(`expected a multiple of ${services} for --tasks, and a number above 0 for --seconds`)

// The socket gives tasks addresses, which changes the firewall of the host.
const lab = await enterLab({ isMeasuring: true })
const before = machine()
const dir = lab.dir()

async function skein(...args: string[]): Promise<ChildProcess> {
  const child = spawn(process.execPath, [cliMain, ...args, '--dir', `${dir}/peer`], { stdio: ['ignore', 'pipe', 'ignore'] })
  await once(child.stdout as Readable, 'data')
  return child
}

function processorMs(children: readonly ChildProcess[]): number {
  const fieldsOf = ({ pid }: ChildProcess) =>
    readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ')
  return children.map(fieldsOf).reduce((sum, fields) => sum + (Number(fields[11]) + Number(fields[12])) * tickMs, 0)
}

const manager = await skein('up', '--listen', '127.0.0.1:0', '--availability', 'drain')
const cluster = await connect(JSON.parse(readFileSync(`${dir}/peer/control.json`, 'utf8')).url)
const idle = async ({ signal }: { readonly signal: AbortSignal }) => void (await once(signal, 'abort'))
const drivers = [inlineDriver({ functions: { idle } })]
await createPeer({ listen: '127.0.0.1:0', join: await cluster.invite('worker'), logger: silentLogger, drivers })
const task = { driver: 'inline', command: ['idle'] }
for (let at = 0; at < services; at++)
  await cluster.services.create({ name: `s${at}`, task, ports: [{}], mode: { replicas: tasks / services } })
await eventually('all tasks run', async () =>
  (await cluster.services.list()).items.every((each) => each.running === each.desired),
)
const ours = [manager, await skein('docker-socket', `${dir}/docker.sock`)]
const socket = `${dir}/docker.sock`
const request = requestsTo(socket)

async function timeOf(path: string): Promise<{ readonly ms: number; readonly processor: number }> {
  const [beganMs, usedMs] = [performance.now(), processorMs(ours)]
  const body = await text(await request(`GET ${path}`))
  const ms = Math.round(performance.now() - beganMs)
  const addresses = new Set(body.match(/"2[45]\d(?:\.\d+){3}/g)).size
  if (addresses !== Math.min(tasks, 4_096)) throw new Error(`${path} has ${addresses} addresses for ${tasks} tasks`)
  return { ms, processor: processorMs(ours) - usedMs }
}

async function listRows(): Promise<readonly Row[]> {
  const first = await timeOf('/tasks')
  const rows = [
    atMost(`first list of ${tasks} tasks, which get their addresses, ms`, first.ms, 1_000, 'ms'),
    informationalRow('its processor time, ms', first.processor, null, 'less'),
  ]
  for (const [what, path] of Object.entries({ tasks: '/tasks', containers: '/containers/json' })) {
    const times = []
    for (let run = 0; run < runs; run++) times.push(await timeOf(path))
    rows.push(atMost(`list of ${tasks} ${what}, ms`, median(times.map(({ ms }) => ms)), 1_000, 'ms'))
    rows.push(informationalRow('its processor time, ms', median(times.map(({ processor }) => processor)), null, 'less'))
  }
  return rows
}

async function percentOfCore(): Promise<number> {
  const [beganMs, usedMs] = [performance.now(), processorMs(ours)]
  await sleep(seconds * 1_000)
  return Math.round((100 * (processorMs(ours) - usedMs)) / (performance.now() - beganMs))
}

/** Each command waits for a service of its own, whose tasks fit on no node. */
async function waitRows(): Promise<readonly Row[]> {
  const metric = `${waiters} waiting commands, % of a core`
  if (!existsSync(docker)) return [skipped(metric, '≤ 50 %', `needs ${docker}`)]
  const commands = []
  for (let at = 0; at < waiters; at++) {
    await cluster.services.create({ name: `w${at}`, task, placement: { constraints: ['node.labels.no == where'] } })
    commands.push(
      spawn(docker, ['-H', `unix://${socket}`, 'service', 'scale', `w${at}=3`], { stdio: ['ignore', 'pipe', 'inherit'] }),
    )
  }
  await Promise.all(commands.map(({ stdout }) => once(stdout.resume(), 'data')))
  const percent = await percentOfCore()
  if (commands.some(({ exitCode }) => exitCode !== null)) throw new Error('a command has stopped waiting')
  return [atMost(metric, percent, 50, '%')]
}

const rows = [...(await rowsOrFault('lists', listRows)), ...(await rowsOrFault('waiting commands', waitRows))]
print({ machine: before, rows }, format, [
  `Processor time is that of the socket and the manager together. Medians of ${runs} lists.`,
])
process.exit()

/** `npm run bench -- scheduler [--only start,tables,google,cost,update,loop] [--runs N] [--tasks N] [--setup-seconds N] [--format json]` */

import { parseArgs } from 'node:util'
import type { Client, ServiceSpec } from '../lib/index.js'
import { atMost, informationalRow, machine, median, print, type Row, readArguments, rowsOrFault } from './report.js'
import { measureGoogle } from './scheduler/google.js'
import { idleTask, Peers, until } from './scheduler/peers.js'
import { measureTables } from './scheduler/tables.js'

const text = (fallback: string) => ({ type: 'string', default: fallback }) as const
const { values } = parseArgs({
  options: { only: text(''), tasks: text('100000'), 'setup-seconds': text('120'), runs: text('3'), format: text('text') },
})
const { format, runs } = readArguments(['--format', values.format, '--runs', values.runs], 3)
const round = (value: number): number => Math.round(value * 100) / 100
/** With the default of 5 s, the idle peers would outweigh the work of a small update. */
const brief = { update: { monitorMs: 100 } }
/** Each wave reads the whole service once, so smaller waves cost more again. */
const waveTasks = 5_000

async function create(client: Client, name: string, replicas: number, rest: Partial<ServiceSpec> = {}): Promise<void> {
  const call = { deadlineMs: 120_000 }
  await client.services.create({ name, task: idleTask, mode: { replicas }, ...rest }, call)
  await until(async () => (await client.services.get(name, call)).running === replicas, replicas > 100 ? 250 : 20)
}

/** Every pass of the leader reads the tasks that do not run yet. Waves keep those few, and keep the assignments small. */
async function createInWaves(client: Client, name: string, replicas: number): Promise<void> {
  const signal = AbortSignal.timeout(Number(values['setup-seconds']) * 1_000)
  const call = { deadlineMs: 120_000 }
  await create(client, name, 0)
  let requested = 0
  await until(async () => {
    const { running } = await client.services.get(name, call)
    if (running === replicas) return true
    if (signal.aborted) throw new Error(`only ${running} of ${replicas} tasks run; raise --setup-seconds or lower --tasks`)
    if (requested < replicas && requested - running <= waveTasks / 2) {
      requested = Math.min(replicas, requested + waveTasks)
      await client.services.scale(name, requested, call)
    }
    return false
  }, 100)
}

async function update(client: Client, name: string): Promise<void> {
  await client.services.update(name, (spec) => ({ ...spec, task: { ...spec.task, env: { AT: String(Date.now()) } } }), {
    wait: true,
  })
}

async function secondsOf(work: Promise<void>): Promise<number> {
  const fromMs = performance.now()
  await work
  return round((performance.now() - fromMs) / 1_000)
}

async function measureStart(): Promise<readonly Row[]> {
  await using peers = new Peers()
  const client = await peers.start(3, 0)
  const seconds: number[] = []
  for (let run = 0; run < runs; run++) {
    seconds.push(await secondsOf(create(client, 'nap', 60, { task: { command: ['sleep', '600'] } })))
    await client.services.remove('nap', { wait: true })
  }
  return [atMost('create → 60 processes running over 3 peers', median(seconds), 3, 's', 13)]
}

async function measureCost(): Promise<readonly Row[]> {
  await using peers = new Peers()
  const client = await peers.start(1, 2)
  const cpuMsPerReplica = async (name: string, replicas: number): Promise<number> => {
    await peers.read()
    await update(client, name)
    return round((await peers.read()).reduce((sum, { cpuMs }) => sum + cpuMs, 0) / replicas)
  }
  await create(client, 'few', 100, brief)
  await update(client, 'few') // warms up the compiler
  const few = await cpuMsPerReplica('few', 100)
  await create(client, 'many', 8_000, brief)
  const many = await cpuMsPerReplica('many', 8_000)
  return [
    informationalRow('update of 100: ms of processor per replica, all peers', few, null, 'less'),
    informationalRow('update of 8000: ms of processor per replica, all peers', many, null, 'less'),
    atMost('processor time per replica, 8000 beside 100', round(many / few), 2, '×'),
  ]
}

async function measureUpdate(): Promise<readonly Row[]> {
  await using peers = new Peers()
  const client = await peers.start(1, 2)
  await create(client, 'idle', 1_000)
  return [atMost('whole update of 1000 idle replicas, default policy', await secondsOf(update(client, 'idle')), 90, 's')]
}

async function measureLoop(): Promise<readonly Row[]> {
  await using peers = new Peers()
  const client = await peers.start(3, 2)
  await createInWaves(client, 'crowd', Number(values.tasks))
  await create(client, 'few', 100, brief)
  const { term } = await client.clusterStatus()
  await peers.read()
  await update(client, 'few')
  const managers = (await peers.read()).slice(0, 3)
  const beside = `update of 100 beside ${values.tasks} running`
  return [
    atMost(`${beside}: event loop of a manager, p99`, round(Math.max(...managers.map(({ loopP99Ms }) => loopP99Ms))), 20, 'ms'),
    informationalRow(`${beside}: longest hold, ms`, round(Math.max(...managers.map(({ loopMaxMs }) => loopMaxMs))), null, 'less'),
    atMost(`${beside}: leader changes`, (await client.clusterStatus()).term - term, 0, 'changes'),
  ]
}

const parts = {
  tables: () => measureTables(runs),
  google: measureGoogle,
  start: measureStart,
  cost: measureCost,
  update: measureUpdate,
  loop: measureLoop,
}
const chosen = values.only === '' ? Object.keys(parts) : values.only.split(',')
const unknown = chosen.find((name) => !(name in parts))
if (unknown !== undefined) throw new Error(`unknown part ${unknown}: known are ${Object.keys(parts).join(', ')}`)
const measure = async (name: keyof typeof parts): Promise<readonly Row[]> => {
  if (!chosen.includes(name)) return []
  const rows = await rowsOrFault(name, parts[name])
  // A run that is cut short still leaves the figures of its finished parts.
  for (const { figure, skein } of rows) console.error(`at ${Math.round(process.uptime())} s, ${figure}: ${skein}`)
  return rows
}

const before = machine()
const rows = [...(await measure('tables')), ...(await measure('google')), ...(await measure('start'))]
// `update` mostly waits and `cost` counts processor time, so the two can share the machine.
rows.push(...(await Promise.all([measure('cost'), measure('update')])).flat(), ...(await measure('loop')))
print({ machine: before, rows }, format, [
  'The rivals are not run here. Their figures were taken on this kind of machine: SwarmKit’s scheduler, and Docker Swarm with containers.',
])
process.exitCode = rows.every(({ ok }) => ok !== false) ? 0 : 1

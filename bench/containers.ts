/**
 * Containers on three engines in network namespaces, beside Docker Swarm on engines of the same kind.
 * Usage: npm run bench -- containers [--only start|network|killed|cut] [--replicas N] [--runs N] [--format json]
 * The figure `network` is measured only on request, because Swarm's overlay network takes minutes.
 */
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { enterLab, eventually, type TestEngine } from '../test/support/engine.js'
import { labBlocker } from '../test/support/lab.js'
import { type Engines, type Former, formSkein, formSwarm, type Side } from './containers/sides.js'
import { atMost, machine, median, print, type Row, readArguments, rowsOrFault, skipped, timesRival } from './report.js'

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    replicas: { type: 'string', default: '60' },
    runs: { type: 'string', default: '3' },
    format: { type: 'string', default: 'text' },
  },
})
const { format, runs } = readArguments(['--format', values.format, '--runs', values.runs], 3)
const replicas = Number(values.replicas)
const failoverReplicas = 9
const metrics = {
  start: `${replicas} containers run on 3 engines (s)`,
  network: `${replicas} containers run on 3 engines, on a network of their own (s)`,
  killed: "the leader's peer and engine killed → its containers run elsewhere (s)",
  cut: "the leader's machine cut off → its containers run elsewhere (s)",
}
type Metric = keyof typeof metrics
const chosen = (Object.keys(metrics) as Metric[]).filter((name) => values.only?.split(',').includes(name) ?? name !== 'network')
if (chosen.length === 0) throw new Error(`--only takes ${Object.keys(metrics).join(', ')}`)
if (!Number.isInteger(replicas) || replicas < 1) throw new Error('--replicas takes a whole number from 1')

const blocker = labBlocker()
if (blocker !== undefined) {
  print({ machine: machine(), rows: chosen.map((name) => skipped(metrics[name], '–', blocker)) }, format, [])
  process.exit(0)
}

const lab = await enterLab({ isMeasuring: true })
const before = machine()
const tag = `${(await lab.startRegistry()).address}/bench:1`
let isPushed = false

interface Cluster extends Side, AsyncDisposable {
  readonly engines: Engines
}

/** Every engine holds the image before the clock starts, and both sides name it by digest. */
async function clusterOf(form: Former): Promise<Cluster> {
  const start = (): Promise<TestEngine> => lab.addMachine().startEngine()
  const engines = await Promise.all([start(), start(), start()])
  const image = engines[0].docker.getImage(tag)
  if (!isPushed) {
    await engines[0].importBusybox(tag)
    await text(await image.push({ authconfig: {} }))
    isPushed = true
  }
  for (const { docker } of engines) await text(await docker.pull(tag))
  const side = await form(engines, (await image.inspect()).RepoDigests[0] as string)
  return {
    ...side,
    engines,
    async [Symbol.asyncDispose]() {
      await side.end()
      await Promise.all(engines.map((engine) => engine.kill()))
    },
  }
}

/** Seconds from `action` until the engines themselves have reported `count` started containers. */
async function secondsUntilStarted(engines: readonly TestEngine[], count: number, action: () => unknown): Promise<number> {
  const streams = await Promise.all(
    engines.map(({ docker }) => docker.getEvents({ filters: { type: ['container'], event: ['start'] } })),
  )
  const startsMs: number[] = []
  for (const stream of streams)
    createInterface(stream)
      .on('line', () => startsMs.push(performance.now()))
      .on('error', () => {}) // the stream is destroyed below
  const beganMs = performance.now()
  await action()
  const endedMs = await eventually(`${count} containers have started`, () => startsMs[count - 1])
  for (const stream of streams) (stream as Readable).destroy()
  return Math.round((endedMs - beganMs) / 10) / 100
}

async function countOn(engines: readonly TestEngine[], options: { all?: boolean } = {}): Promise<number> {
  return (await Promise.all(engines.map(({ docker }) => docker.listContainers(options)))).flat().length
}

async function startOnce({ engines, create, remove }: Cluster, name: string, network?: string): Promise<number> {
  const seconds = await secondsUntilStarted(engines, replicas, () => create(name, replicas, network))
  await eventually('all containers run', async () => (await countOn(engines)) === replicas)
  await remove(name)
  await eventually('all containers are gone', async () => (await countOn(engines, { all: true })) === 0)
  return seconds
}

async function startRow(metric: 'start' | 'network'): Promise<Row> {
  const network = metric === 'network' ? 'own' : undefined
  await using skein = await clusterOf(formSkein)
  await using swarm = await clusterOf(formSwarm)
  const [ours, theirs]: [number[], number[]] = [[], []]
  for (let run = 0; run < runs; run++) {
    ours.push(await startOnce(skein, `run${run}`, network))
    theirs.push(await startOnce(swarm, `run${run}`, network))
    process.stderr.write(`${metric}: skein ${ours[run]} s, Swarm ${theirs[run]} s\n`)
  }
  const [ourMedian, theirMedian] = [ours, theirs].map((seconds) => Math.round(median(seconds) * 100) / 100) as [number, number]
  return timesRival(metrics[metric], ourMedian, theirMedian, 1, 'less')
}

/** Both sides lose their leader at the same moment. They mostly wait, so they do not disturb each other. */
async function failoverRow(fault: 'killed' | 'cut'): Promise<Row> {
  await using skein = await clusterOf(formSkein)
  await using swarm = await clusterOf(formSwarm)
  for (const { engines, create } of [skein, swarm])
    await secondsUntilStarted(engines, failoverReplicas, () => create('web', failoverReplicas))
  const recover = async ({ engines: [lost, ...others], killLeader }: Cluster): Promise<number> =>
    await secondsUntilStarted(others, await countOn([lost]), fault === 'killed' ? killLeader : () => lost.machine.cutOff())
  const [ours, theirs] = await Promise.all([recover(skein), recover(swarm)])
  process.stderr.write(`${fault}: skein ${ours} s, Swarm ${theirs} s\n`)
  return atMost(metrics[fault], ours, fault === 'killed' ? 10 : 12, 's', theirs)
}

const rows: Row[] = []
for (const name of chosen)
  rows.push(
    ...(await rowsOrFault(metrics[name], async () => [
      await (name === 'start' || name === 'network' ? startRow(name) : failoverRow(name)),
    ])),
  )
print({ machine: before, rows }, format, [
  `Rival: Docker Swarm. Both sides have three managers and default settings, with all files on tmpfs. The start is the median of ${runs} runs. Each fault is made once, with ${failoverReplicas} replicas.`,
])
process.exit(rows.every(({ ok }) => ok) ? 0 : 1)

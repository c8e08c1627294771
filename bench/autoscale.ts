/** `npm run bench:autoscale -- [--runs N] [--format json]`: how fast a service grows and wakes, and the hour of Azure's arrivals. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { clientUrl, fetchText, pollUntil } from '../lib/frontends/cli/demo/observe.js'
import { type Cluster, connect } from '../lib/index.js'
import { openFleet } from '../test/support/fleet.js'
import { freePort } from '../test/support/ports.js'
import { hpaScaler, lacksTrace, readArrivals, replay, skeinScaler } from '../test/unit/control/orchestrator/autoscale/arrivals.js'
import {
  atMost,
  informationalRow,
  machine,
  median,
  print,
  type Row,
  readArguments,
  rowsOrFault,
  skipped,
  timesRival,
} from './report.js'

const program = `require('http').createServer((_, response) => response.end('ok')).listen(process.env.PORT, () => console.log('up'))`
const task = { command: [process.execPath, '-e', program] }
const { format, runs } = readArguments(process.argv.slice(2), 5)

/** Creates the service on the worker, with a port that only the first manager's address has. Returns its URL. */
async function deploy(
  cluster: Cluster,
  name: string,
  autoscale: { min: number; max: number; requestsPerSecond?: number },
): Promise<string> {
  const port = { published: await freePort(), address: '127.0.45.1' }
  const spec = { name, task, ports: [port], placement: { constraints: ['node.role == worker'] }, update: { monitorMs: 200 } }
  await cluster.services.create({ ...spec, autoscale: { ...autoscale, downAfterMs: 1_000 } }, { wait: true })
  return `http://${port.address}:${port.published}/`
}

/** Two replicas serve four fifths of their target. The time ends when the count is that of the tripled load, or above. */
async function measureGrowth(cluster: Cluster): Promise<readonly Row[]> {
  const url = await deploy(cluster, 'busy', { min: 2, max: 5, requestsPerSecond: 10 })
  const desired = async (): Promise<number> => (await cluster.services.get('busy')).desired
  let [perSecond, owed, lastMs] = [16, 0, performance.now()]
  const timer = setInterval(() => {
    const nowMs = performance.now()
    for (owed += ((nowMs - lastMs) * perSecond) / 1_000; owed >= 1; owed--) fetchText(url).catch(() => undefined)
    lastMs = nowMs
  }, 10)
  const [first, all]: [number[], number[]] = [[], []]
  try {
    for (let run = 0; run < runs; run++) {
      perSecond = 16
      await pollUntil('two replicas', async () => (await desired()) === 2)
      // The runs meet the periods of the reports at different points.
      await sleep(2_000 + (1_000 * run) / runs)
      const fromMs = performance.now()
      perSecond *= 3
      await pollUntil('more replicas', async () => (await desired()) > 2)
      first.push(performance.now() - fromMs)
      await pollUntil('five replicas', async () => (await desired()) === 5)
      all.push(performance.now() - fromMs)
    }
  } finally {
    clearInterval(timer)
  }
  await cluster.services.remove('busy', { wait: true })
  return [
    atMost('load triples → new replicas are asked for', Math.round(median(first)), 5_000, 'ms'),
    atMost('load triples → all that it needs are asked for', Math.round(median(all)), 5_000, 'ms'),
  ]
}

/** From the spawn to the first answer, without skein. */
async function ownStartMs(): Promise<number> {
  const [port, fromMs] = [await freePort(), performance.now()]
  const child = spawn(process.execPath, task.command.slice(1), {
    env: { PORT: String(port) },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  await once(child.stdout, 'data')
  await fetchText(`http://127.0.0.1:${port}/`)
  const tookMs = performance.now() - fromMs
  child.kill()
  await once(child, 'exit')
  return tookMs
}

async function measureWake(cluster: Cluster): Promise<readonly Row[]> {
  const url = await deploy(cluster, 'sleepy', { min: 0, max: 1 })
  const [woken, own]: [number[], number[]] = [[], []]
  for (let run = 0; run < runs; run++) {
    await pollUntil('no task', async () => (await cluster.tasks.list({ service: 'sleepy' })).items.length === 0)
    own.push(await ownStartMs())
    const fromMs = performance.now()
    await fetchText(url)
    woken.push(performance.now() - fromMs)
  }
  return [
    atMost(
      "first request to a sleeping process service, beyond the process's own start",
      Math.round(median(woken) - median(own)),
      500,
      'ms',
    ),
    informationalRow("the process's own start, ms", Math.round(median(own)), null, 'less'),
  ]
}

function replayAzure(): readonly Row[] {
  const metric = "Azure's hour: overloaded seconds"
  if (lacksTrace) return [skipped(metric, '≤ 0.5× rival', lacksTrace)]
  const arrivals = readArrivals()
  const [skein, hpa] = [replay(arrivals, skeinScaler()), replay(arrivals, hpaScaler())]
  return [
    timesRival(metric, skein.overloadedSeconds, hpa.overloadedSeconds, 0.5, 'less'),
    informationalRow("Azure's hour: replica-seconds", skein.replicaSeconds, hpa.replicaSeconds, 'less'),
  ]
}

async function measureCluster(): Promise<readonly Row[]> {
  await using fleet = await openFleet()
  const start = (name: string, host: number, role: 'manager' | 'worker', join?: string) =>
    fleet.start(fleet.add(name, role), join, ['--listen', `127.0.45.${host}:0`])
  const { invite } = await start('m1', 1, 'manager')
  await Promise.all([
    start('m2', 2, 'manager', invite?.manager),
    start('m3', 3, 'manager', invite?.manager),
    start('w1', 4, 'worker', invite?.worker),
  ])
  await using cluster = await connect(clientUrl(fleet))
  return [
    ...(await rowsOrFault('growth', () => measureGrowth(cluster))),
    ...(await rowsOrFault('waking', () => measureWake(cluster))),
  ]
}

const rows = [...(await rowsOrFault('the cluster', measureCluster)), ...replayAzure()]
print({ machine: machine(), rows }, format, [
  `Medians of ${runs} runs, on three managers and a worker. Rival: a model of Kubernetes' HPA.`,
])
process.exitCode = rows.some(({ ok }) => ok === false) ? 1 : 0

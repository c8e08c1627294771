/** Measures traffic between two hosts, and the memory of the proxy that clients enter. Linux only. */
import { once } from 'node:events'
import { Agent } from 'node:http'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { putsPerSecond } from '../apps/loads.js'
import { firstResponse, webTask } from '../reach/cluster.js'
import { median, type Row, timesRival } from '../report.js'
import { alternate, type Comparison, type Pair } from './comparison.js'
import { requestRoute } from './measures.js'
import { proxyUsage } from './proxy-usage.js'
import { hopsProgram, type Network, startHop, twoHosts } from './two-hosts.js'

const task = { command: [process.execPath, hopsProgram, 'task'] }
/** A transfer runs this long before it is measured, so that its window has grown. */
const rampMs = 400
const sampleMs = 700

export async function tunnelRows(builds: Pair<string>, runs: number): Promise<Comparison[]> {
  const over = async (network: Network, sample: typeof megabits) => {
    await using ours = await twoHosts(builds.ours, task, network)
    await using released = await twoHosts(builds.released, task, network)
    return await warmSamples({ ours: ours.port, released: released.port }, runs, sample)
  }
  const far = await over({ roundTripMs: 20, megabits: Number.POSITIVE_INFINITY }, megabits)
  const narrow = await over({ roundTripMs: 20, megabits: 100 }, pingDuringTransferMs)
  return [
    { name: 'one stream at 20 ms, Mbit/s', better: 'more', samples: far },
    { name: 'ping-pong during a transfer at 20 ms and 100 Mbit/s, ms', better: 'less', samples: narrow },
  ]
}

export async function proxyRows(builds: Pair<string>, runs: number): Promise<Comparison[]> {
  await using ours = await twoHosts(builds.ours, webTask)
  await using released = await twoHosts(builds.released, webTask)
  const sides = { ours, released }
  const agent = new Agent({ keepAlive: true })
  const memoryAfter = async (name: string, work: (side: typeof ours) => Promise<unknown>): Promise<Comparison> => {
    const samples = await alternate(sides, 2 * runs + 1, (side) => work(side).then(() => proxyUsage(side.managerPid).megabytes))
    return { name: `${name}, resident MB`, better: 'less', samples }
  }
  await alternate(sides, 1, ({ httpPort }) => firstResponse(() => requestRoute(httpPort, agent)))
  await sleep(10_000) // V8 collects the garbage of the start after 8 s
  const idle = await memoryAfter('an idle proxy', () => sleep(100))
  const loaded = [
    await memoryAfter('a proxy under HTTP load', ({ httpPort }) =>
      putsPerSecond(() => requestRoute(httpPort, agent), { clients: 64, forMs: 2_000 }),
    ),
    await memoryAfter('a proxy during an HTTP download', ({ httpPort }) =>
      megabits(httpPort, 'GET /bulk HTTP/1.1\r\nHost: web\r\n\r\n'),
    ),
  ]
  agent.destroy()
  // A busy proxy trades memory for speed on purpose, so no difference fails these rows.
  return [idle, ...loaded.map((row) => ({ ...row, resolution: Number.POSITIVE_INFINITY }))]
}

export async function relayRows(build: string, runs: number): Promise<Row[]> {
  await using hosts = await twoHosts(build, task)
  using source = await startHop('task')
  using far = await startHop('decrypt', source.port)
  using near = await startHop('encrypt', far.port)
  const samples = await warmSamples({ ours: hosts.port, released: near.port }, runs, megabits)
  const [ours, relay] = [Math.round(median(samples.ours)), Math.round(median(samples.released))]
  return [timesRival('one stream, Mbit/s (rival: a bare TLS relay)', ours, relay, 0.75, 'more')]
}

async function warmSamples(ports: Pair<number>, runs: number, sample: (port: number) => Promise<number>) {
  await alternate(ports, 1, (port) => firstResponse(() => pingMs(port, 0)).then(() => sample(port)))
  return await alternate(ports, 2 * runs + 1, sample)
}

async function duringTransfer(port: number, measure: (transfer: Socket) => Promise<number>, request = 'bulk'): Promise<number> {
  // One reused buffer keeps the client's CPU time out of the result.
  const socket = connect({ host: '127.0.0.1', port, onread: { buffer: Buffer.alloc(256 * 1024), callback: () => true } })
  const closed = once(socket, 'close').then(() => Promise.reject(new Error('the transfer ended early')))
  socket.write(request)
  return await Promise.race([sleep(rampMs).then(() => measure(socket)), closed]).finally(() => socket.destroy())
}

function megabits(port: number, request?: string): Promise<number> {
  return duringTransfer(
    port,
    async (socket) => {
      const [fromMs, fromBytes] = [performance.now(), socket.bytesRead]
      await sleep(sampleMs)
      if (socket.bytesRead === fromBytes) throw new Error('the transfer has stalled')
      return (8 * (socket.bytesRead - fromBytes)) / (1_000 * (performance.now() - fromMs))
    },
    request,
  )
}

function pingDuringTransferMs(port: number): Promise<number> {
  return duringTransfer(port, () => pingMs(port, sampleMs))
}

async function pingMs(port: number, forMs: number): Promise<number> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true })
  const timesMs: number[] = []
  const beganMs = performance.now()
  let sentMs = beganMs
  socket.write('.')
  for await (const _ of socket) {
    timesMs.push(performance.now() - sentMs)
    sentMs = performance.now()
    if (sentMs - beganMs >= forMs) return median(timesMs)
    socket.write('.')
  }
  throw new Error('the connection closed without a response')
}

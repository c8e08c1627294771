/**
 * `npm run bench -- tunnel [--runs N] [--format json]`: the tunnel's multiplexer beside node:http2, over the same TLS on loopback.
 * Both ends run in this process, so its processor time is the cost of both.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, performServerHandshake } from 'node:http2'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { payloadBytesMax } from '../lib/runtime/ingress/proxy/tunnel/frames.js'
import { acceptTunnel, dialTunnel } from '../lib/runtime/ingress/proxy/tunnel/handshake.js'
import { type OpenRequest, Tunnel, type TunnelUser } from '../lib/runtime/ingress/proxy/tunnel/tunnel.js'
import { initialWindowBytes } from '../lib/runtime/ingress/proxy/tunnel/window.js'
import { informationalRow, machine, median, print, type Row, readArguments } from './report.js'

/** Resolves with a stream once the other end has accepted it. The task `echo` returns what it gets, and `sink` drops it. */
type Open = (task: 'echo' | 'sink') => Promise<Duplex>

interface Workload {
  readonly name: string
  /** What is counted. */
  readonly unit: string
  /** Works until `isOver`, and resolves with the count. */
  run(open: Open, isOver: () => boolean): Promise<number>
}

const sliceMs = 700
const message = randomBytes(200)
const chunk = randomBytes(64 * 1024)

const workloads: readonly Workload[] = [
  { name: 'new streams, 32 at once', unit: 'stream', run: (open, isOver) => together(32, () => openMany(open, isOver)) },
  { name: 'requests, one at a time', unit: 'request', run: requestMany },
  { name: 'requests, 64 streams', unit: 'request', run: (open, isOver) => together(64, () => requestMany(open, isOver)) },
  { name: 'bulk, one stream', unit: 'MiB', run: sendMuch },
]

async function together(count: number, work: () => Promise<number>): Promise<number> {
  return (await Promise.all(Array.from({ length: count }, work))).reduce((sum, each) => sum + each)
}

async function openMany(open: Open, isOver: () => boolean): Promise<number> {
  let count = 0
  for (; !isOver(); count++) await once((await open('echo')).end(message).resume(), 'close')
  return count
}

async function requestMany(open: Open, isOver: () => boolean): Promise<number> {
  const stream = await open('echo')
  let bytes = 0
  stream.on('data', ({ length }: Buffer) => {
    bytes += length
    if (bytes % message.length !== 0) return
    if (isOver()) stream.end()
    else stream.write(message)
  })
  stream.write(message)
  await once(stream, 'close')
  return bytes / message.length
}

async function sendMuch(open: Open, isOver: () => boolean): Promise<number> {
  const stream = await open('sink')
  let bytes = 0
  for (; !isOver(); bytes += chunk.length) if (!stream.write(chunk)) await once(stream, 'drain')
  await once(stream.end().resume(), 'close')
  return bytes / 2 ** 20
}

function serve({ task }: OpenRequest, stream: Duplex): void {
  if (task === 'echo') stream.pipe(stream)
  else stream.on('end', () => stream.end()).resume()
}

function requestFor(task: string): OpenRequest {
  return { task, port: { protocol: 'tcp', target: 80 }, carries: 'tcp', isLastResort: false }
}

/** The dialler's and the listener's end of a connection with the tunnel's own handshake. */
async function securePair(): Promise<readonly [Socket, Socket]> {
  const ticket = { id: randomBytes(16), key: randomBytes(32) }
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const dialled = dialTunnel(`127.0.0.1:${(server.address() as AddressInfo).port}`, ticket)
  const [socket] = (await once(server, 'connection')) as [Socket]
  server.close()
  while (socket.read(ticket.id.length) === null) await once(socket, 'readable')
  return await Promise.all([dialled, acceptTunnel(socket, ticket)])
}

function ownMultiplexer([near, far]: readonly [Socket, Socket]): Open {
  const user: TunnelUser = {
    serve(request, stream, accept) {
      accept()
      serve(request, stream)
    },
    notice() {},
    malformed() {
      throw new Error('a malformed frame')
    },
  }
  const [tunnel] = [new Tunnel(near, 'dialler', user), new Tunnel(far, 'listener', user)]
  return async (task) => {
    const stream = tunnel.open(requestFor(task))
    await once(stream, 'connect')
    return stream
  }
}

/** With the tunnel's initial window and frame size, and no limit on the connection as a whole. */
async function http2Multiplexer([near, far]: readonly [Socket, Socket]): Promise<Open> {
  const options = { settings: { initialWindowSize: initialWindowBytes, maxFrameSize: payloadBytesMax }, maxSessionMemory: 1_000 }
  const server = performServerHandshake(far, options).on('stream', (stream, headers) => {
    stream.respond({ ':status': 200 }, { sendDate: false } as object)
    serve(JSON.parse(String(headers.open)), stream)
  })
  const client = connect('https://tunnel', { ...options, createConnection: () => near })
  await once(client, 'remoteSettings')
  for (const session of [server, client]) session.setLocalWindowSize(2 ** 30)
  return async (task) => {
    const stream = client.request({ ':method': 'CONNECT', ':authority': 'task', open: JSON.stringify(requestFor(task)) })
    await once(stream, 'response')
    return stream
  }
}

async function measure({ run }: Workload, open: Open): Promise<{ readonly perSecond: number; readonly cpuMicros: number }> {
  const [fromMs, before] = [performance.now(), process.cpuUsage()]
  const count = await run(open, () => performance.now() - fromMs > sliceMs)
  const { user, system } = process.cpuUsage(before)
  return { perSecond: (count * 1_000) / (performance.now() - fromMs), cpuMicros: (user + system) / count }
}

const { format, runs } = readArguments(process.argv.slice(2), 5)
const sides = [ownMultiplexer(await securePair()), await http2Multiplexer(await securePair())]
const rows: Row[] = []
for (const workload of workloads) {
  const results = sides.map((): Awaited<ReturnType<typeof measure>>[] => [])
  // The sides take turns, so that other load on the machine meets both. Run 0 only warms up.
  for (let run = 0; run <= runs; run++)
    for (const side of run % 2 === 0 ? [0, 1] : [1, 0]) results[side]?.push(await measure(workload, sides[side] as Open))
  const row = (metric: string, better: 'more' | 'less', of: (result: (typeof results)[0][0]) => number): Row => {
    const [ours = 0, theirs = 0] = results.map((each) => Number(median(each.slice(1).map(of)).toPrecision(3)))
    return informationalRow(`${workload.name}: ${metric}`, ours, theirs, better)
  }
  rows.push(
    workload.run === requestMany
      ? row('mean latency, µs', 'less', ({ perSecond }) => 1e6 / perSecond)
      : row(`${workload.unit}/s`, 'more', ({ perSecond }) => perSecond),
    row(`CPU, µs/${workload.unit}`, 'less', ({ cpuMicros }) => cpuMicros),
  )
}
print({ machine: machine(), rows }, format, [`Medians of ${runs} runs. Rival: node:http2. A ratio above 1 favours the tunnel.`])
process.exit()

/** Throughput, new connections and latency of a published port. All proxies take turns in front of the same task. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { HostPort } from '../../lib/base/host-port.js'
import { atMost, informationalRow, median, percentile, type Row, skipped, timesRival } from '../report.js'
import {
  converged,
  entrances,
  firstResponse,
  hosts,
  httpPort,
  published,
  requestOnce,
  type Settings,
  webTask,
  withCluster,
} from './cluster.js'
import { processorMicros, type Rival, startBareProxy, startHaproxy } from './rivals.js'

type Proxied = HostPort & { readonly pid: number }

/** `remote` is the published port of a node without the task, so its traffic passes an encrypted tunnel. */
type Paths = Readonly<Record<'skein' | 'remote' | 'bare', Proxied>> & { readonly haproxy: Proxied | undefined }

const roundMs = 800
/** V8 needs about this many connections to optimise a Node proxy. Before that, each costs twice as much. */
const warmUpConnections = 5_000

export async function speed({ runs }: Settings): Promise<readonly Row[]> {
  return await withCluster(async ([near, far]) => {
    const placement = { constraints: [`node.id == ${near.id}`] }
    await near.services.create({ name: 'web', task: webTask, placement, ...entrances })
    await converged(near, 'web')
    while ([near, far].some((peer) => peer.metrics().skein_ingress_pid === undefined)) await sleep(100)
    const skein = { host: hosts[0], port: published, pid: Number(near.metrics().skein_ingress_pid) }
    const remote = { host: hosts[1], port: published, pid: Number(far.metrics().skein_ingress_pid) }
    const direct = { host: '127.0.0.1', port: near.endpoints.list()[0]?.ports[0] ?? 0 }
    await firstResponse(() => requestOnce(remote))
    const bare = await startBareProxy({ host: hosts[0], port: published + 1 }, direct)
    let haproxy: Rival | undefined
    try {
      haproxy = await startHaproxy({ host: hosts[0], port: published + 2 }, direct)
      const paths = { skein, remote, bare, haproxy }
      for (const path of [remote, skein, bare]) for (let done = 0; done < warmUpConnections;) done += await connections(path)
      return [
        ...(await compare('new connections/s', 'connection', paths, runs, connections)),
        ...(await latency(direct, paths)),
        ...(await compare('throughput, MB/s', 'MB', paths, runs, megabytes)),
        await idleMemory(skein),
      ]
    } finally {
      await bare.stop()
      await haproxy?.stop()
    }
  })
}

/** The first round warms up and does not count. */
async function compare(
  metric: string,
  unit: string,
  paths: Paths,
  runs: number,
  work: (to: HostPort) => Promise<number>,
): Promise<Row[]> {
  const rounds: { readonly name: string; readonly rate: number; readonly cost: number }[] = []
  for (let run = 0; run <= runs; run++) {
    for (const [name, path] of Object.entries(paths)) {
      if (path === undefined) continue
      const [beganMs, before] = [performance.now(), processorMicros(path.pid)]
      const done = await work(path)
      const rate = (1000 * done) / (performance.now() - beganMs)
      if (run > 0) rounds.push({ name, rate, cost: (processorMicros(path.pid) - before) / done })
    }
  }
  const of = (name: keyof Paths, key: 'rate' | 'cost' = 'rate'): number =>
    Math.round(median(rounds.filter((round) => round.name === name).map((round) => round[key])))
  const beside = (name: keyof Paths, rival: string, times: number): Row[] => [
    timesRival(`${metric}, beside ${rival}`, of('skein'), of(name), times, 'more'),
    informationalRow(`  the proxy's processor time per ${unit}, µs`, of('skein', 'cost'), of(name, 'cost'), 'less'),
  ]
  return [
    ...beside('bare', 'a bare Node proxy', 0.9),
    ...(paths.haproxy
      ? beside('haproxy', 'HAProxy', 0.5)
      : [skipped(`${metric}, beside HAProxy`, '≥ 0.5× rival', 'apt-get install haproxy')]),
    informationalRow(`${metric}, to another node, encrypted`, of('remote'), null, 'more'),
  ]
}

async function connections(to: HostPort): Promise<number> {
  const untilMs = performance.now() + roundMs
  let count = 0
  const client = async (): Promise<void> => {
    for (; performance.now() < untilMs; count++) await requestOnce(to)
  }
  await Promise.all(Array.from({ length: 32 }, client))
  return count
}

async function megabytes({ host, port }: HostPort): Promise<number> {
  const onread = { buffer: Buffer.alloc(1 << 20), callback: () => true }
  const sockets = Array.from({ length: 4 }, () => connect({ host, port, onread }))
  for (const socket of sockets) socket.write('GET /bulk HTTP/1.1\r\nHost: web\r\n\r\n')
  await sleep(roundMs)
  return sockets.reduce((sum, socket) => sum + socket.destroy().bytesRead, 0) / 1e6
}

async function latency(direct: HostPort, { skein, remote }: Paths): Promise<Row[]> {
  const probeOf = ({ host, port }: HostPort) => ({ socket: connect({ host, port, noDelay: true }), timesMs: [] as number[] })
  const probes = {
    direct: probeOf(direct),
    skein: probeOf(skein),
    remote: probeOf(remote),
    route: probeOf({ ...skein, port: httpPort }),
  }
  for (let round = 0; round < 3_000; round++) {
    for (const { socket, timesMs } of Object.values(probes)) timesMs.push(await roundTripMs(socket))
  }
  for (const { socket } of Object.values(probes)) socket.destroy()
  const added = (name: keyof typeof probes, part: number): number =>
    Number((percentile(probes[name].timesMs, part) - percentile(probes.direct.timesMs, part)).toFixed(3))
  return [
    atMost('added latency p50', added('skein', 0.5), 0.3, 'ms'),
    atMost('added latency p99', added('skein', 0.99), 2, 'ms'),
    atMost('added latency p50, by HTTP route', added('route', 0.5), 0.3, 'ms'),
    atMost('added latency p99, by HTTP route', added('route', 0.99), 2, 'ms'),
    atMost('added latency p50, to another node', added('remote', 0.5), 0.3, 'ms'),
    atMost('added latency p99, to another node', added('remote', 0.99), 2, 'ms'),
  ]
}

async function roundTripMs(socket: Socket): Promise<number> {
  const beganMs = performance.now()
  socket.write('GET / HTTP/1.1\r\nHost: web\r\n\r\n')
  await once(socket, 'data')
  return performance.now() - beganMs
}

/** Opens 10,000 connections, or as many as the proxy's limit on open files allows: it needs two for each. */
async function idleMemory({ host, port, pid }: Proxied): Promise<Row> {
  const read = (file: string, form: RegExp): number => Number(form.exec(readFileSync(`/proc/${pid}/${file}`, 'utf8'))?.[1])
  const count = Math.min(10_000, Math.floor(read('limits', /open files +(\d+)/) / 200 - 1) * 100)
  const sockets: Socket[] = []
  try {
    while (sockets.length < count) {
      sockets.push(...Array.from({ length: 100 }, () => connect({ host, port })))
      await Promise.all(sockets.slice(-100).map(roundTripMs))
    }
    const residentMiB = Math.round(read('status', /VmRSS:\s+(\d+)/) / 1024)
    return informationalRow(`the proxy's memory with ${count} idle connections, MiB`, residentMiB, null, 'less')
  } finally {
    // A reset leaves no port in TIME_WAIT, which would slow down the next measurement.
    for (const socket of sockets) socket.resetAndDestroy()
  }
}

/** Counts the requests that fail while tasks are replaced, moved and killed. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Peer } from '../../lib/index.js'
import { atLeast, atMost, type Row } from '../report.js'
import {
  converged,
  entrances,
  firstResponse,
  hosts,
  published,
  requestByRoute,
  requestOnce,
  type Settings,
  webTask,
  withCluster,
} from './cluster.js'

/** The ways to reach the service through a node. All are used at the same time. */
const ways: Readonly<Record<string, (host: string) => Promise<unknown>>> = {
  'HTTP route, keep-alive': requestByRoute,
  'TCP port, a connection each': (host) => requestOnce({ host, port: published }),
}
const clientsPerWay = 4

export async function continuity(settings: Settings): Promise<readonly Row[]> {
  return await underLoad(settings, async ([manager, second, third], load) => {
    const change = async (begun: Promise<unknown>): Promise<void> => {
      await begun
      await converged(manager, 'web')
      process.stderr.write(`continuity: ${load.sent.length} of ${settings.requests} requests\n`)
    }
    const beganMs = performance.now()
    await change(manager.nodes.drain(second.id, { wait: true }))
    await manager.nodes.activate(second.id)
    let updates = 0
    for (; updates < 2 || load.sent.length < settings.requests; updates++) await change(manager.services.restart('web'))
    const rate = Math.round((load.sent.length / hosts.length / (performance.now() - beganMs)) * 1000)
    await load.stop([hosts[2]])
    await change(third.stop())
    await load.stop(hosts)
    const rows = Object.keys(ways).map((way) => {
      const sent = load.sent.filter((each) => each.way === way)
      const metric = `${way}: failed of ${sent.length} in ${updates} updates, a drain, a node's stop`
      return atMost(metric, sent.filter(({ hasFailed }) => hasFailed).length, 0, 'requests')
    })
    return [...rows, atLeast('load through each node meanwhile', rate, Math.min(200, settings.rate * 0.99), 'requests/s')]
  })
}

export async function killedProcess(settings: Settings): Promise<readonly Row[]> {
  return await underLoad(settings, async (_peers, load) => {
    await sleep(1_000)
    process.kill(await requestOnce({ host: hosts[0], port: published }), 'SIGKILL')
    const killedMs = performance.now()
    await sleep(2_500)
    await load.stop(hosts)
    const failed = load.sent.filter(({ hasFailed }) => hasFailed)
    const lastMs = failed.reduce((last, { atMs }) => Math.max(last, atMs - killedMs), 0)
    const clients = hosts.length * Object.keys(ways).length * clientsPerWay
    return [
      atMost(`a process killed: failed of ${load.sent.length}`, failed.length, clients, 'requests (all in flight)'),
      atMost('a process killed: the last failed request began after', Math.round(lastMs), 1_000, 'ms'),
    ]
  })
}

async function underLoad<T>({ rate }: Settings, use: (peers: readonly [Peer, Peer, Peer], load: Load) => Promise<T>): Promise<T> {
  return await withCluster(async (peers) => {
    const update = { monitorMs: 500 }
    await peers[0].services.create({ name: 'web', task: webTask, mode: { replicas: 3 }, update, ...entrances })
    await converged(peers[0], 'web')
    for (const host of hosts) for (const request of Object.values(ways)) await firstResponse(() => request(host))
    const load = new Load(rate)
    try {
      return await use(peers, load)
    } finally {
      await load.stop(hosts)
    }
  })
}

class Load {
  readonly sent: { readonly way: string; readonly atMs: number; readonly hasFailed: boolean }[] = []
  readonly #clients = new Map<string, Promise<unknown>>()
  readonly #stopped = new Set<string>()

  constructor(rate: number) {
    const clients = Object.keys(ways).flatMap((way) => Array<string>(clientsPerWay).fill(way))
    const periodMs = (1000 * clients.length) / rate
    for (const host of hosts) this.#clients.set(host, Promise.all(clients.map((way) => this.#run(host, way, periodMs))))
  }

  async stop(through: readonly string[]): Promise<void> {
    for (const host of through) this.#stopped.add(host)
    for (const host of through) await this.#clients.get(host)
  }

  async #run(host: string, way: string, periodMs: number): Promise<void> {
    for (let dueMs = performance.now() + periodMs * Math.random(); !this.#stopped.has(host); dueMs += periodMs) {
      if (dueMs > performance.now()) await sleep(dueMs - performance.now())
      const atMs = performance.now()
      try {
        await ways[way]?.(host)
        this.sent.push({ way, atMs, hasFailed: false })
      } catch (error) {
        process.stderr.write(`${way}, through ${host}: ${String(error)}\n`)
        this.sent.push({ way, atMs, hasFailed: true })
      }
    }
  }
}

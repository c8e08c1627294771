/**
 * Supports direct connections: if a service's only task is a container on this node, iptables forwards other containers'
 * connections straight to it, bypassing the proxy. This reads the container's /proc/PID/net to find the ports on which it
 * listens, for those rules, and its open connections, for draining.
 */
import { readFile } from 'node:fs/promises'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import { directSourceOf, type NetworkBridge } from '../../../drivers/container-names.js'
import type { ProxyContext } from '../context.js'
import type { ConnectionActivity } from '../drain-rules.js'
import type { LocalContainers } from './containers.js'
import { directPortsOf, directTaskOf } from './direct-rules.js'
import type { DirectPort } from './rules.js'
import { parseSockets, type TcpSocket } from './socket-table.js'

interface Watched {
  listeners: readonly TcpSocket[]
  readonly firstMs: number
  checkedMs: number
  isDue: boolean
  /** The container's TCP counters, and since when they have that value. */
  traffic?: { readonly counters: string; readonly sinceMs: number }
}

/**
 * Each check walks the kernel's table of all sockets, which takes milliseconds. So a container that does not listen yet is
 * checked less and less often.
 */
const checkIntervalMs = { first: 100, until: 60_000, again: 1_000 }

export class DirectPaths {
  readonly #context: ProxyContext
  readonly #containers: LocalContainers
  readonly #changed: () => void
  readonly #watched = new Map<string, Watched>()

  /** @param changed Requests an update of the iptables rules. */
  constructor(context: ProxyContext, containers: LocalContainers, changed: () => void) {
    this.#context = context
    this.#containers = containers
    this.#changed = changed
  }

  /** The ports of the service that clients on the bridge reach directly. */
  async portsOf(service: CatalogService, bridge: NetworkBridge): Promise<readonly Omit<DirectPort, 'address'>[]> {
    const id = directTaskOf(this.#context, service.id) ?? ''
    const [task, running] = [this.#context.local.all.get(id), this.#containers.all.get(id)?.running]
    const toAddress = running?.addresses[bridge.device]
    if (task === undefined || running === undefined || toAddress === undefined) return []
    const listeners = await this.#listenersOf(id, running.pid, toAddress)
    const listening = listeners.flatMap(({ local, port }) => (local === '0.0.0.0' || local === toAddress ? port : []))
    return directPortsOf(service, task, listening).map((ports) => ({ ...ports, toAddress }))
  }

  /** Called when a connection to the service went through the proxy. Its task may listen on a new port, so it is checked again. */
  recordProxied(service: string): void {
    const watched = this.#watched.get(directTaskOf(this.#context, service) ?? '')
    if (watched === undefined || watched.isDue || performance.now() < watched.checkedMs + checkIntervalMs.again) return
    watched.isDue = true
    this.#changed()
  }

  /** Whether an iptables rule may forward to the task. */
  isWatched(task: string): boolean {
    return this.#watched.has(task)
  }

  forget(task: string): void {
    this.#watched.delete(task)
  }

  /** Call this periodically, so that a drain knows how long a container has been idle. */
  async sample(): Promise<void> {
    for (const [id, { listeners }] of this.#watched) if (listeners.length > 0) await this.#idleMs(id)
  }

  /** Undefined if the task has no direct connection. Those of an earlier proxy count too. */
  async activityOf(task: string): Promise<ConnectionActivity | undefined> {
    const { running, bridges = [] } = this.#containers.all.get(task) ?? {}
    if (running === undefined) return undefined
    // iptables gives the direct connections of each bridge one reserved source address, by which they are recognised.
    const sources = bridges.map(directSourceOf)
    const isConnected = (await socketsOf(running.pid)).some(({ state, remote }) => state === 'open' && sources.includes(remote))
    return isConnected ? { silentMs: await this.#idleMs(task), exchangeMs: 0 } : undefined
  }

  async #listenersOf(id: string, pid: number, address: string): Promise<readonly TcpSocket[]> {
    const nowMs = performance.now()
    const watched = this.#watched.get(id) ?? { listeners: [], firstMs: nowMs, checkedMs: nowMs, isDue: true }
    this.#watched.set(id, watched)
    if (!watched.isDue) return watched.listeners
    watched.isDue = false
    watched.checkedMs = nowMs
    // Check that the process really has the container's address. It may be hidden, the pid may be another process's, or a sandbox
    // such as gVisor may keep its own sockets. A drain could not count the connections then.
    if (!(await read(pid, 'fib_trie')).replace(/\s+/g, ' ').includes(` ${address} /32 host LOCAL`)) return []
    watched.listeners = (await socketsOf(pid)).filter(({ state, local }) => state === 'listening' && !local.startsWith('127.'))
    const ageMs = nowMs - watched.firstMs
    const recheck = (): void => {
      watched.isDue = true
      this.#changed()
    }
    if (watched.listeners.length === 0 && ageMs < checkIntervalMs.until)
      setTimeout(recheck, checkIntervalMs.first + ageMs / 3).unref()
    return watched.listeners
  }

  /** The time since the container's TCP counters last changed. The kernel has them only for the whole container. */
  async #idleMs(id: string): Promise<number> {
    const [watched, pid] = [this.#watched.get(id), this.#containers.all.get(id)?.running?.pid]
    if (watched === undefined || pid === undefined) return 0
    const counters = /^Tcp: \d.*/m.exec(await read(pid, 'snmp'))?.[0] ?? ''
    if (watched.traffic?.counters !== counters) watched.traffic = { counters, sinceMs: performance.now() }
    return performance.now() - watched.traffic.sinceMs
  }
}

async function socketsOf(pid: number): Promise<readonly TcpSocket[]> {
  return parseSockets((await read(pid, 'tcp')) + (await read(pid, 'tcp6')))
}

function read(pid: number, file: string): Promise<string> {
  return readFile(`/proc/${pid}/net/${file}`, 'latin1').catch(() => '') // the process has ended, or is hidden
}

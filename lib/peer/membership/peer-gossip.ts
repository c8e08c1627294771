/**
 * Sets up a peer's gossip, which spreads task states, load, usage and endpoints outside the Raft log. Each row is written only by
 * its owner node, and belongs to a scope, a set of rows that are replicated together. Endpoints have one scope for each network.
 * Everything else is in the managers' scope.
 */

import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import { freshLoad } from '../../control/dispatcher/index.js'
import { RejectedNodeTracker } from '../../model/cluster.js'
import type { NodeRole } from '../../model/nodes/node.js'
import type { UsageRow } from '../../model/tasks/usage.js'
import { Gossip, type GossipTable } from '../../overlay/gossip/index.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import type { ReportedLoad } from '../../protocol/contract/nodes.js'
import { networkOf } from '../../protocol/contract/peers/endpoint-rows.js'
import type { TaskReport } from '../../protocol/contract/peers/session.js'
import { type MeterRow, meterTable, readMeterRow, readUsageRow, usageTable } from '../../protocol/contract/peers/usage-rows.js'
import {
  type GossipTableView,
  type LoadRow,
  loadTable,
  managersScope,
  readLoadRow,
  readTaskRow,
  type TaskStatusRow,
  taskRowOf,
  taskTable,
} from '../../protocol/contract/peers/worker-rows.js'
import type { Store } from '../../protocol/store/store.js'
import type { Agent } from '../../runtime/agent/index.js'
import { PeerEndpoints } from '../discovery/endpoints.js'
import { firstEpochOf, NetworkGossip } from '../discovery/network-gossip.js'
import { OwnEndpoints } from '../discovery/own-endpoints.js'
import { ClockDifferences } from '../host/clock-differences.js'
import { LoadAges } from '../host/load-ages.js'
import { LoadMeter, type LoadMeterDeps } from '../host/load-meter.js'
import { hostCpuTimes, hostFreeMemory, thisHost } from '../host/system-info.js'

export interface PeerGossipOptions {
  readonly node: string
  readonly role: NodeRole
  /** Increases with every start of this peer, so that its new rows replace those of earlier runs. */
  readonly epoch: number
  /** host:port that this peer advertises. */
  readonly address: string
  readonly pool: Pick<LinkPool, 'link' | 'send' | 'onMessage' | 'observe'>
  readonly clock: Clock
  readonly random: Random
  /** The last known managers. */
  managers(): readonly string[]
}

/**
 * Polling interval for changes of the manager list that cause no link event. At the same interval, the leader retracts the rows
 * of nodes that have left a network.
 */
const checkIntervalMs = { manager: 1_000, worker: 2_000 } as const

/** Two of gossip's flush periods. */
const lastReportMs = 200

/** Managers hold the rows of all nodes. A worker sends its own rows to every linked manager. */
export class PeerGossip implements AsyncDisposable {
  readonly networks: NetworkGossip
  readonly endpoints: PeerEndpoints
  /** The agent reports local tasks to this object. */
  readonly ownEndpoints: OwnEndpoints
  readonly usage: { readonly rows: GossipTable<UsageRow>; readonly meters: GossipTable<MeterRow> }
  readonly #o: PeerGossipOptions
  readonly #gossip: Gossip
  readonly #tasks: GossipTable<TaskStatusRow>
  readonly #load: GossipTable<LoadRow>
  readonly #loadAges = new LoadAges()
  readonly #clocks = new ClockDifferences()
  /** Kept apart from the rows, which are hidden once a node is down. */
  readonly #diskErrors = new Map<string, string>()
  #role: NodeRole
  #undo: (() => void)[] = []
  #cancelChecks: (() => void) | undefined

  /** Sends and receives nothing until `start`. */
  constructor(options: PeerGossipOptions) {
    const { node, role, epoch, pool, clock, random } = options
    this.#o = options
    this.#role = role
    this.#gossip = new Gossip({
      self: node,
      epoch: firstEpochOf(epoch),
      clock,
      random,
      send: (to, bytes) => pool.send(to, 'gossip', bytes),
      // A manager relays other nodes' rows. In the managers' scope, a worker sends and receives only its own.
      accepts: (scope, from, owner) =>
        networkOf(scope) === undefined
          ? this.#role === 'worker' || from === owner || pool.link(from)?.identity.role === 'manager'
          : this.networks.accepts(scope, from, owner),
      tells: (scope, to, owner) =>
        networkOf(scope) === undefined
          ? this.#role === 'worker' || to === owner || pool.link(to)?.identity.role === 'manager'
          : this.networks.tells(scope, to, owner),
    })
    this.networks = new NetworkGossip({ node, role, gossip: this.#gossip, pool, clock, managers: options.managers })
    this.endpoints = new PeerEndpoints(this.networks)
    this.ownEndpoints = new OwnEndpoints(options.address, this.networks)
    this.#gossip.join(managersScope, { part: partOf(role) })
    this.#tasks = this.#gossip.table(managersScope, taskTable, readTaskRow)
    this.#load = this.#gossip.table(managersScope, loadTable, readLoadRow)
    this.usage = {
      rows: this.#gossip.table(managersScope, usageTable, readUsageRow),
      meters: this.#gossip.table(managersScope, meterTable, readMeterRow),
    }
    // Each node has one load row, with the key ''.
    this.#load.observe(({ owner, key }) => {
      if (key !== '') return
      const row = this.#load.get(owner, '')
      this.#loadAges.saw(owner, row, clock.now())
      this.#clocks.saw(owner, row, clock.wallMs())
      if (row?.diskError !== undefined) this.#diskErrors.set(owner, row.diskError)
      else if (row !== undefined) this.#diskErrors.delete(owner)
    })
  }

  start(): void {
    const { pool } = this.#o
    pool.onMessage('gossip', (from, message) => {
      // Ignore a second link that uses the node's key from before its promotion.
      if ((pool.link(from.node)?.identity.role ?? from.role) !== from.role) return
      // A worker accepts gossip only from managers.
      if (this.#role === 'manager' || from.role === 'manager') this.#gossip.receive(from.node, message)
    })
    this.#undo.push(
      pool.observe((event) => {
        this.#updatePartners()
        if (event.type === 'up') this.#gossip.relinked(event.node)
        this.networks.meetSoon()
      }),
      () => this.#cancelChecks?.(),
    )
    this.#startChecks()
    this.#updatePartners()
    this.#gossip.start()
  }

  /** A promoted peer starts holding the rows of all nodes. A demoted peer drops them. */
  become(role: NodeRole): void {
    this.#role = role
    this.#gossip.become(managersScope, partOf(role))
    this.networks.become(role)
    if (this.#undo.length > 0) this.#startChecks()
    this.#updatePartners()
  }

  async stop(): Promise<void> {
    for (const undo of this.#undo.splice(0)) undo()
    this.endpoints.stop()
    this.networks.stop()
    await this.#gossip.stop()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Where the agent publishes the latest report of each task. */
  get ownTasks(): { set(report: TaskReport): void; delete(id: string): void } {
    return {
      set: (report) => this.#tasks.set(report.id, taskRowOf(report)),
      delete: (id) => this.#tasks.delete(id),
    }
  }

  /**
   * Starts publishing this node's load and health. Nothing is published after a disk error, so that the report of that error
   * stays the last one.
   */
  meterLoad(agent: Pick<Agent, 'reserved'>, health: LoadMeterDeps['health']): void {
    const { cpus, memoryBytes } = thisHost()
    const meter = new LoadMeter({
      clock: this.#o.clock,
      cpuTimes: hostCpuTimes,
      memoryFreeBytes: hostFreeMemory,
      unreserved: () => {
        const reserved = agent.reserved()
        return {
          unreservedCpuNanos: Math.round(cpus * 1e9) - reserved.cpuNanos,
          unreservedMemoryBytes: memoryBytes - reserved.memoryBytes,
          tasks: reserved.tasks,
        }
      },
      health,
      publish: (load) => this.#diskErrors.has(this.#o.node) || this.#load.set('', load),
    })
    meter.start()
    this.#undo.push(() => meter.stop())
  }

  metrics(): Readonly<Record<string, number>> {
    const { sent, sentBytes, received, unsent, malformed, strange, overasked, overfull, unreadable } = this.#gossip.counters
    return {
      /** Gossip messages sent. */
      skein_gossip_sent_total: sent,
      /** Bytes of the gossip messages sent. */
      skein_gossip_sent_bytes_total: sentBytes,
      /** Gossip messages received. */
      skein_gossip_received_total: received,
      /** Gossip messages that could not be sent. */
      skein_gossip_unsent_total: unsent,
      /** Received gossip messages that were malformed. */
      skein_gossip_malformed_total: malformed,
      /** Messages for networks that this peer is not on. A few are normal after leaving one. */
      skein_gossip_strange_total: strange,
      /** Requests that were ignored because a node exceeded 16 MiB or a few hundred requests in a second. */
      skein_gossip_overasked_total: overasked,
      /** Nodes whose rows were dropped for exceeding 16 MiB. */
      skein_gossip_overfull_total: overfull,
      /** Rows that are hidden because their value is malformed or from another version. */
      skein_gossip_unreadable_total: unreadable,
    }
  }

  /** Task rows of all nodes. A worker has only its own. */
  get tasks(): GossipTableView<TaskStatusRow> {
    return this.#rowsOf(this.#tasks)
  }

  /** Tells the managers why this peer is about to exit. Resolves once gossip has had time to send it. */
  async reportDiskError(diskError: string): Promise<void> {
    const { node, clock } = this.#o
    const last = this.#load.get(node, '')
    if (last === undefined) return
    this.#load.set('', { ...last, diskError })
    await pause(clock, lastReportMs)
  }

  diskErrorOf(node: string): string | undefined {
    return this.#diskErrors.get(node)
  }

  onLoad(listener: (node: string) => void): () => void {
    return this.#load.observe(({ owner }) => listener(owner))
  }

  /** The load that a node reports; undefined without a recent load report, even if its other rows are fresh. */
  loadOf(node: string): ReportedLoad | undefined {
    const reported = freshLoad(this.#load.get(node, ''), this.#loadAges.ageMs(node, this.#o.clock.now()))
    if (reported === undefined) return undefined
    const { cpu, memoryFreeBytes, lagMs, diskFreeBytes, syncMs, datagrams, certificateEndsMs, closedPorts, isReplaced } = reported
    const clockAheadMs = this.#clocks.aheadMs(node)
    return {
      cpu,
      memoryFreeBytes,
      lagMs,
      ...(reported.sustainedLagMs !== undefined && { sustainedLagMs: reported.sustainedLagMs }),
      ...(diskFreeBytes !== undefined && { diskFreeBytes }),
      ...(reported.engineDiskFreeBytes !== undefined && { engineDiskFreeBytes: reported.engineDiskFreeBytes }),
      ...(reported.liveRestore !== undefined && { liveRestore: reported.liveRestore }),
      ...(syncMs !== undefined && { syncMs }),
      ...(reported.writeAgeMs !== undefined && { writeAgeMs: reported.writeAgeMs }),
      ...(datagrams !== undefined && { datagrams }),
      ...(certificateEndsMs !== undefined && { certificateEnds: new Date(certificateEndsMs) }),
      ...(closedPorts && { closedPorts }),
      ...(reported.untrustedProxies && { untrustedProxies: reported.untrustedProxies }),
      ...(isReplaced && { isReplaced }),
      ...(reported.nodeVersion !== undefined && { nodeVersion: reported.nodeVersion }),
      ...(reported.memory && { memory: reported.memory }),
      ...(reported.mtu && { mtu: reported.mtu }),
      ...(clockAheadMs !== undefined && { clockAheadMs }),
    }
  }

  /**
   * On a manager, hides the rows of down nodes and refuses those of removed nodes. Returns an unsubscribe function.
   * @param isLeading whether this manager's tables are authoritative
   */
  followStore(store: Pick<Store, 'view' | 'onChange'>, isLeading: () => boolean): () => void {
    const unfollow = this.networks.followStore(store, isLeading)
    const states = new Map<string, 'alive' | 'failed'>()
    const rejectedNodeTracker = new RejectedNodeTracker()
    const check = (): void => {
      for (const { id, state } of store.view().nodes()) {
        const ownerState = state === 'down' ? 'failed' : 'alive'
        // The first pass also reports live nodes, because an earlier `followStore` may have left one hidden.
        if (states.get(id) === ownerState) continue
        states.set(id, ownerState)
        this.#gossip.setOwnerState(id, ownerState, managersScope)
      }
      for (const id of rejectedNodeTracker.since(store.view().cluster)) {
        states.delete(id)
        this.#loadAges.forget(id)
        this.#diskErrors.delete(id)
        this.#clocks.forget(id)
        this.#gossip.setOwnerState(id, 'removed', managersScope)
      }
    }
    check()
    const unlisten = store.onChange((changes) => {
      // An empty list means that a snapshot replaced all tables.
      if (changes.length === 0 || changes.some(({ kind }) => kind === 'node' || kind === 'cluster')) check()
    })
    return () => {
      unlisten()
      unfollow()
    }
  }

  #startChecks(): void {
    this.#cancelChecks?.()
    this.#cancelChecks = this.#o.clock.every(checkIntervalMs[this.#role], () => {
      this.#updatePartners()
      this.networks.check()
    })
  }

  #updatePartners(): void {
    const { pool, node, managers } = this.#o
    const linked = managers().filter((each) => each !== node && pool.link(each) !== undefined)
    this.#gossip.partners(managersScope, linked)
  }

  #rowsOf<T>(table: GossipTable<T>): GossipTableView<T> {
    return {
      rows: () => table.rows(),
      watch: (signal) => table.watch(signal),
      ageMs: (owner) => this.#gossip.ageMs(owner),
    }
  }
}

/** A 'holder' stores and relays the rows of all nodes. An 'author' only sends its own. */
function partOf(role: NodeRole): 'holder' | 'author' {
  return role === 'manager' ? 'holder' : 'author'
}

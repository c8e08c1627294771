/**
 * The public types and RPC declarations of `cluster.nodes`. A node is the cluster's record of one peer process, with its state,
 * availability, labels and role. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { DialReport } from '../../model/nodes/dials.js'
import type { HostProblem } from '../../model/nodes/host-problem.js'
import type { ManagerMemory } from '../../model/nodes/manager-memory.js'
import type { Availability, NodeDescription, NodeRole, NodeState, ShutdownProgress } from '../../model/nodes/node.js'
import type { NodeReason } from '../../model/reasons/node.js'
import type { DrainedService } from '../../model/tasks/service-plan.js'
import type { ClosedPort } from '../../model/traffic/closed-port.js'
import type { UntrustedProxy } from '../../model/traffic/untrusted-proxy.js'
import type { Call, WaitingCall } from './call.js'
import type { VolumeTransfer } from './data/transfers.js'
import { defineMethod, returns } from './define.js'
import type { List, Meta } from './objects.js'
import { byRef, count, labelChange, nodeRole, ref, shortText } from './schemas.js'

/** The cluster's record of one peer: its role, state, labels and resources. */
export interface Node extends Meta {
  /** Unique in the cluster. */
  readonly name: string
  /** A manager holds the cluster's state. Both roles run tasks. */
  readonly role: NodeRole
  /** The target role of a promotion or demotion in progress. */
  readonly becoming: NodeRole | undefined
  /** Whether the node takes new tasks, and keeps those that it has. */
  readonly availability: Availability
  /**
   * Set on a drained node. `stopped` names the first 100 tasks that were stopped for lack of capacity or time, such as `web.1` or
   * `shop/web.1`.
   */
  readonly drain?: { readonly until: Date; readonly stopped: readonly string[] }
  /** Whether the leader is in contact with the node. */
  readonly state: NodeState
  /** The reason for the state, or what keeps the node from running some tasks. */
  readonly why: string
  /** `why` for programs. The client always sets it. */
  readonly reason?: NodeReason
  /** True for the leader. */
  readonly leader: boolean
  /** The node's role in Raft. Undefined for workers. */
  readonly raft: 'leader' | 'voter' | 'learner' | undefined
  /** Where other peers reach the node. */
  readonly address: string
  /** Placement constraints read these as `node.labels.NAME`. */
  readonly labels: Readonly<Record<string, string>>
  /** What the peer reported about its host when it registered. */
  readonly description: NodeDescription | undefined
  /** The sum of the reservations of the node's tasks. */
  readonly reserved: { readonly cpus: number; readonly memoryBytes: number; readonly generic?: Readonly<Record<string, number>> }
  /** Tasks that run or are about to. */
  readonly tasks: number
  /** The load that the node reports by gossip. Undefined if the node is down or has not reported for three minutes. */
  readonly load: NodeLoad | undefined
  /** When the certificate of an absent worker ends or has ended. After that, it needs a join string to return. */
  readonly certificateEnds?: Date
}

/**
 * A node's report on its host and process. It is sent once a minute, and after a change of 10% (at most every 10 s). The
 * scheduler does not use it.
 */
export interface NodeLoad {
  /** Used part of the host's CPU, 0..1, a moving average over some seconds. */
  readonly cpu: number
  /** The memory that is free on the node. */
  readonly memoryFreeBytes: number
  /** How late the process's timers are, a moving average in milliseconds. */
  readonly lagMs: number
  /**
   * Free bytes on the data directory's disk. Absent for a node without a directory. Lists of over 5,000 nodes include this field
   * and the following ones only for managers.
   */
  readonly diskFreeBytes?: number
  /** Free bytes on the fullest disk that holds Docker's volumes, images or containers. Absent if the peer cannot see them. */
  readonly engineDiskFreeBytes?: number
  /** Whether Docker's `live-restore` is on. Only a peer with `keepTasks` reports it. */
  readonly liveRestore?: boolean
  /** Managers only: the time to write and sync the Raft log, as a moving average in whole milliseconds. */
  readonly syncMs?: number
  /**
   * How long the oldest unfinished write to the data directory has waited, in steps of 2,000 ms. Absent if none waits. From
   * 10,000 on, the disk counts as stalled.
   */
  readonly writeAgeMs?: number
  /** The mean event loop lag of the last 30 s in milliseconds, ignoring isolated stalls. */
  readonly sustainedLagMs?: number
  /** Whether the node can exchange datagrams with other nodes. Absent with `datagrams: false`. */
  readonly datagrams?: boolean
  /** When the node's certificate expires, unless it is renewed. */
  readonly certificateEnds?: Date
  /** How far the node's clock is ahead of the leader's, negative if behind. Accurate to about a second. Absent until measured. */
  readonly clockAheadMs?: number
  /** The version of Node.js that runs the peer. Absent on other runtimes. */
  readonly nodeVersion?: string
  /** The MTU of the host's default route, and the largest MTU of its Docker bridges. Absent while no bridge is in use. */
  readonly mtu?: { readonly host: number; readonly containers: number }
}

/** A node's load as the managers have it. @internal */
export interface ReportedLoad extends NodeLoad {
  readonly memory?: ManagerMemory
  readonly closedPorts?: readonly ClosedPort[]
  readonly untrustedProxies?: readonly UntrustedProxy[]
  /** True if skein's files were replaced on disk since the peer started. */
  readonly isReplaced?: boolean
}

/** `cluster.nodes`: lists the peers, and changes their availability, labels and roles. */
export interface Nodes {
  /** Looks up a node by name, id or unique id prefix of at least six characters. */
  get(ref: string, o?: Call): Promise<Node>
  /**
   * Lists all nodes, including those that are down.
   * @throws Only the common errors listed under `Call`, such as ERR_SKEIN_UNREACHABLE
   * @example
   * const { items } = await cluster.nodes.list()
   * for (const { name, role, state } of items) console.log(name, role, state)
   */
  list(o?: Call): Promise<List<Node>>
  /**
   * Tests rights, firewall and name resolution on each ready node with an engine, or on `node` only. Each starts two containers
   * for a few seconds. The default deadline is one minute.
   */
  checkHosts(o?: Call & { readonly node?: string | undefined }): Promise<readonly HostReport[]>
  /**
   * Moves the node's tasks elsewhere and assigns it no new tasks. With `wait`, returns once its processes have ended.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_PRECONDITION (a service would fall below
   *   `availability.minRunning`, a volume move failed, or a task would be stranded or lose its files), ERR_SKEIN_NOT_CONVERGED (with `wait`, a task did not exit in time),
   *   and the common errors listed under `Call`
   * @example
   * await cluster.nodes.drain('h2', { wait: true })
   * // Once the host's maintenance is done:
   * await cluster.nodes.activate('h2')
   */
  drain(ref: string, o?: DrainCall): Promise<Node>
  /**
   * Previews where `drain` would move the node's tasks, and which tasks no other node can take. Changes nothing.
   * @throws ERR_SKEIN_PRECONDITION if not even `force` would allow the drain
   */
  planDrain(ref: string, o?: Call): Promise<readonly DrainedService[]>
  /** Assigns the node no new tasks. Running tasks stay. */
  pause(ref: string, o?: Call): Promise<Node>
  /**
   * Lets the node receive tasks again.
   * @throws ERR_SKEIN_FORBIDDEN (a worker's key, unless that same key had paused or drained its node)
   */
  activate(ref: string, o?: Call): Promise<Node>
  /**
   * Sets labels; null removes a label.
   * @throws ERR_SKEIN_TOO_LARGE (over 64 KiB, or over 8 MiB of data for all nodes together), ERR_SKEIN_PRECONDITION (without
   *   `force`, a task that has to leave the node would be stranded or lose its files)
   */
  label(
    ref: string,
    labels: Readonly<Record<string, string | null>>,
    o?: Call & { readonly force?: boolean | undefined },
  ): Promise<Node>
  /**
   * Promotes a worker to manager. The node keeps its process, tasks and name, and votes once it has caught up. `becoming` is set
   * until the role has changed. On a manager, the call only cancels a pending demotion.
   * @throws ERR_SKEIN_PRECONDITION if the node is down or cannot be dialled
   */
  promote(ref: string, o?: Call): Promise<Node>
  /**
   * Demotes a manager to worker. The node transfers leadership, leaves Raft and deletes the cluster's records and keys. Its
   * tasks keep running.
   * @throws ERR_SKEIN_PRECONDITION for the last manager, and while too few others answer to keep the quorum
   */
  demote(ref: string, o?: Call): Promise<Node>
  /**
   * Removes a node permanently. A manager leaves Raft first, which needs a majority of the managers.
   * @throws ERR_SKEIN_PRECONDITION if the node is up and `force` is not set, if quorum would be lost, or if a manager did not
   * leave Raft in time. In the last case the demotion continues, and the removal must be repeated.
   */
  remove(ref: string, o?: Call & { readonly force?: boolean | undefined }): Promise<void>
}

/** How long `nodes.drain` allows for moving tasks, and whether bound data moves too. */
export interface DrainCall extends WaitingCall {
  /** First moves the node's bound data to other nodes, and waits for that without a deadline. If a move fails, nothing is drained. */
  readonly moveVolumes?: boolean | undefined
  /** Drains even if no other node can run a task, or if a task would start elsewhere without the files in its volumes. */
  readonly force?: boolean | undefined
  /** Called whenever one of those moves has changed. */
  readonly onProgress?: ((transfer: VolumeTransfer) => void) | undefined
  /**
   * Milliseconds after which the tasks that are left are stopped, and named in `Node.drain.stopped`. Default 60,000.
   * With `force`, but neither `wait` nor `timeoutMs`, a task that no other node can take is stopped at once.
   */
  readonly timeoutMs?: number | undefined
}

/** What keeps containers from working on one node. */
export interface HostReport {
  /** The node's id. */
  readonly node: string
  /** The node's name. */
  readonly nodeName: string
  /** Empty if all is well. */
  readonly problems: readonly HostProblem[]
}

/** Allows the change to strand a task, or to separate it from its files. */
const force = v.optional(v.boolean())

/**
 * `ref` is a node's name, id or id prefix.
 * @internal
 */
export const nodeMethods = {
  'nodes.list': defineMethod({
    result: returns<List<Node>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    isList: true,
  }),
  'nodes.get': defineMethod({
    params: byRef,
    result: returns<Node>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  /** `holdMs`: how long a drain lets tasks run that no other node can take. */
  'nodes.availability': defineMethod({
    params: v.strictObject({ ref, availability: v.picklist(['active', 'pause', 'drain']), holdMs: v.optional(count), force }),
    result: returns<Node>(),
    target: ['ref', 'availability'],
    access: 'ownNode',
    keyRole: 'clusterAdmin',
  }),
  /** Records that the node's host is shutting down. The node repeats the call until no task is moving. */
  'nodes.shutdown': defineMethod({
    params: byRef,
    result: returns<ShutdownProgress>(),
    target: ['ref'],
    access: 'ownNode',
    keyRole: 'clusterAdmin',
  }),
  'nodes.label': defineMethod({
    params: v.strictObject({ ...labelChange.entries, force }),
    result: returns<Node>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  'nodes.role': defineMethod({
    params: v.strictObject({ ref, role: nodeRole }),
    result: returns<Node>(),
    target: ['ref', 'role'],
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  /** Like `nodes.remove` with `force`, for a node that removes itself. */
  'nodes.leave': defineMethod({
    params: byRef,
    target: ['ref'],
    access: 'ownNode',
    keyRole: 'clusterAdmin',
  }),
  'nodes.remove': defineMethod({
    params: v.strictObject({ ref, force: v.boolean() }),
    target: ['ref'],
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  /** The results of testing which nodes can connect to each other's addresses. */
  'nodes.dials': defineMethod({
    result: returns<DialReport>(),
    effect: 'read',
    stale: 'always',
    access: 'everybody',
    keyRole: 'clusterAdmin',
  }),
  'hosts.check': defineMethod({
    params: v.strictObject({ ref: v.exactOptional(shortText) }),
    result: returns<readonly HostReport[]>(),
    effect: 'read',
    access: 'everybody',
    keyRole: 'clusterAdmin',
  }),
}

/**
 * The replicated record of a node, and the description of its host that a peer sends when it registers. A peer is a running skein
 * process; a node is the cluster's record of it.
 */
import type { Resources } from '../spec/resources.js'
import type { Drain } from '../tasks/rollout.js'
import type { NodeCertificate } from './access.js'
import type { Declarations } from './driver-abilities.js'
import type { SetAsideContainer } from './set-aside.js'
import type { ManagerProcess } from './voting.js'

/** The most nodes in a cluster. The list of all nodes must fit in one message. */
export const nodesMax = 15_000
/** The limit on the total size of all nodes' names, addresses, labels and descriptions. */
export const nodesBytesMax = 8 * 1024 * 1024

/** Managers replicate the cluster's state. Workers only run tasks. */
export type NodeRole = 'manager' | 'worker'
/** Whether a node accepts new tasks, only keeps its tasks, or has them moved away. */
export type Availability = 'active' | 'pause' | 'drain'
/**
 * - `ready`: the node accepts tasks.
 * - `degraded`: the node is unresponsive or paused and may return soon. It keeps its tasks but gets no new ones.
 * - `unknown`: the node has not contacted a new leader yet. It is treated as degraded.
 * - `down`: the node's tasks are replaced.
 */
export const nodeStates = ['ready', 'degraded', 'unknown', 'down'] as const
/** The state of a node, as the managers see it. */
export type NodeState = (typeof nodeStates)[number]

/** A new leader reports a death only after the grace period, which by default is this long. */
export const lateDeathMs = 3_000

/** The condition of one runtime driver on a node. */
export interface DriverStatus {
  /** What runs the tasks, such as `Docker 27.3.1, API 1.47`. */
  readonly runtime?: string
  /** Why the driver cannot accept new tasks now. Absent while it can. */
  readonly trouble?: string
  /** A problem that does not block new tasks, such as probes that cannot reach their tasks. */
  readonly warning?: string
  /** With false, the scheduler places no privileged container on this node. Absent if the driver does not run containers. */
  readonly allowsPrivileged?: boolean
  /** Why this node's containers find only each other by name. Known from the first container on. */
  readonly namesObstacle?: string
  /**
   * Containers that were kept for reuse, but that their replicas no longer use.
   * @internal
   */
  readonly setAside?: readonly SetAsideContainer[]
  /**
   * Sent with the node's load, and never stored.
   * @internal
   */
  readonly health?: { readonly engineDiskFreeBytes?: number; readonly liveRestore?: boolean }
}

/** A peer's release, and the highest feature level that it supports. */
export interface Software {
  /** The version of the skein package. */
  readonly version: string
  /** The highest feature level that the release supports. */
  readonly level: number
}

/** The description that a peer sends when it registers. */
export interface NodeDescription {
  /** The name of the peer's host. */
  readonly hostname: string
  /** The operating system, such as `linux`. */
  readonly os: string
  /** The architecture of the CPUs. */
  readonly arch: string
  /** The id of the peer's process. */
  readonly pid: number
  /** What the node offers to tasks. */
  readonly resources: Resources
  /** How many generic resources, such as GPUs, the node has of each kind. */
  readonly generic?: Readonly<Record<string, number>>
  /** Names of the runtime drivers that the peer offers. */
  readonly drivers: readonly string[]
  /** By driver name, for the drivers that report a status. */
  readonly driverStatus?: Readonly<Record<string, DriverStatus>>
  /** By driver name, what the drivers declare. Built-in drivers need no entry. */
  readonly driverAbilities?: Declarations
  /** The peer's version and feature level. */
  readonly software?: Software | undefined
}

/** The replicated record of a peer. */
export interface Node {
  readonly id: string
  readonly name: string
  /** The role in the node's certificates. */
  readonly role: NodeRole
  readonly availability: Availability
  readonly labels: Readonly<Record<string, string>>
  /** The host:port on which the node accepts links. */
  readonly address: string
  /** The node's current raft id, while it is a manager. */
  readonly raftId: number | undefined
  /** The node's key, and the root that last certified it. */
  readonly certificate?: NodeCertificate | undefined
  readonly state: NodeState
  /** The reason for the state, as text whose wording is fixed because code parses it. Read it with `nodeReason` or `nodeText`. */
  readonly message: string
  readonly description: NodeDescription | undefined
  readonly createdAtMs: number
  readonly stateAtMs: number
  readonly version: number
  /** The desired role while a promotion or demotion is pending. */
  readonly becoming?: NodeRole | undefined
  /** The peer has no data directory. After its process ends the node cannot return, and its name may be reused. */
  readonly isEphemeral?: boolean | undefined
  /** The node paused or drained itself while it was active. Only in that case may a worker reactivate itself. */
  readonly isOwnAvailability?: boolean | undefined
  /** The manager has begun to stop, and gets no vote until it restarts. */
  readonly isStopping?: true
  /** What a manager's latest process has reported. A manager reports only once there is another. */
  readonly process?: ManagerProcess
  /** The node's disk takes no writes, so no task can start there. */
  readonly isStalled?: true
  /**
   * When the node's host began to shut down. Until the peer's next start, the node gets no tasks and its stateless tasks move.
   * It is independent of `availability`, which stays the operator's.
   */
  readonly shutdownAtMs?: number
  /** Present only while `availability` is 'drain'. */
  readonly drain?: Drain
}

/** What a node whose host shuts down has left to do. */
export interface ShutdownProgress {
  /** The tasks that still run on the node, and that another node can take. */
  readonly moving: number
  /** The longest grace period of its other tasks. */
  readonly stopGraceMs: number
}

/** Values of an error's `what` when a name belongs to an ephemeral worker that is not down yet. */
export const heldName = { alive: 'held name', silent: 'name of a silent node' } as const

/**
 * The deadline for an absent worker to rejoin, which is when its certificate expires. Undefined for a manager, which can return
 * at any time, and for an ephemeral worker, which never returns.
 */
export function returnsUntilMs({ role, state, isEphemeral, certificate }: Node): number | undefined {
  return role === 'worker' && state !== 'ready' && isEphemeral !== true ? certificate?.notAfterMs : undefined
}

export const lockedOutRemedy =
  'start the peer on its directory with the same release as the managers and a join string from skein invite worker, or run skein server add'

/** True for a node that is gone for good once it is down. Managers are excluded because they count towards the quorum. */
export function isEphemeralWorker({ isEphemeral, role, becoming }: Pick<Node, 'isEphemeral' | 'role' | 'becoming'>): boolean {
  return isEphemeral === true && role === 'worker' && becoming === undefined
}

/** A host that has been off for longer is not rebooting. */
export const rebootMs = 300_000

export function isRebooting(node: Pick<Node, 'shutdownAtMs'> | undefined, nowMs: number): boolean {
  return node?.shutdownAtMs !== undefined && nowMs < node.shutdownAtMs + rebootMs
}

/**
 * The protocol between a node's agent and the leader. The agent opens a session, keeps it alive with heartbeats, receives its
 * assignments (the tasks to run and what they need), and reports task states.
 */
import type { GenericIds } from '../../../model/nodes/generic.js'
import type { NodeDescription } from '../../../model/nodes/node.js'
import type { RoutedPlan } from '../../../model/routed/plan.js'
import type { ResolvedServiceSpec } from '../../../model/spec/service.js'
import type { RetentionUpdate } from '../../../model/stacks/container-reuse.js'
import type { DesiredState, TaskState } from '../../../model/tasks/task.js'
import type { TaskStatus } from '../../../model/tasks/task-status.js'
import type { CatalogUpdate, ServiceVariable } from '../../../model/traffic/catalog.js'

/**
 * A worker's calls to the leader, made directly or through another manager. The node id comes from the link's identity, never
 * from the payload.
 * Source: Docker Swarm's dispatcher.
 */
export interface SessionApi {
  /**
   * Registers the node and opens a session.
   * @throws ERR_SKEIN_NOT_LEADER (detail.leader, detail.address), ERR_SKEIN_REMOVED, ERR_SKEIN_NOT_FOUND, ERR_SKEIN_BUSY
   * (detail.retryAfterMs)
   */
  open(node: string, hello: SessionHello): Promise<SessionOpened>
  /**
   * Keeps the session alive.
   * @param agoMs the age of a relayed heartbeat in milliseconds; default 0
   * @param observation sent only to a leader that has asked for it
   * @throws ERR_SKEIN_SESSION_INVALID, ERR_SKEIN_NOT_LEADER
   */
  beat(node: string, session: string, agoMs?: number, observation?: ObservationReport): Promise<BeatResponse>
  /** First one `complete` message, then `incremental` ones. @throws ERR_SKEIN_SESSION_INVALID */
  assignments(node: string, session: string, signal: AbortSignal): AsyncIterable<Assignments>
  /**
   * Reports observed task states. `forget` lists tasks unknown to the cluster, which the agent must stop and forget. Reports are
   * still accepted after `leave`.
   */
  report(node: string, session: string, reports: readonly TaskReport[]): Promise<{ readonly forget: readonly string[] }>
  /** Announces that the peer is stopping. Its node is marked down and its tasks are replaced without a heartbeat timeout. */
  leave(node: string, session: string, tasks?: 'keep'): Promise<void>
}

export interface BeatResponse {
  /** Milliseconds until the next heartbeat is due. */
  readonly heartbeatMs: number
  /** Milliseconds since a majority last confirmed the sender's leadership. Absent if unconfirmed or not reported. */
  readonly ledAgoMs?: number
  /**
   * Asks for an `ObservationReport` in the next heartbeat. `fresh`: the leader is waiting to confirm that a new task has stayed
   * up, so ping the drivers now.
   */
  readonly observe?: 'fresh' | 'recent'
}

/**
 * Tells the leader when a worker could not observe its tasks. Times are given as ages, because the clocks of two peers are never
 * compared.
 */
export interface ObservationReport {
  /** The drivers' last answered pings were sent this long before the reply to the previous heartbeat arrived. */
  readonly lagMs: number
  /** The tasks that are unobserved, or recently were. */
  readonly gaps: readonly ReportedGap[]
}

export interface ReportedGap {
  readonly tasks: readonly string[]
  readonly beganAgoMs: number
  /** Absent while the gap lasts. */
  readonly endedAgoMs?: number
  readonly why: string
}

export const gapReasonMax = 255

export interface SessionHello {
  readonly description: NodeDescription
  readonly address: string
  /**
   * Task states that the manager may have missed: at most `helloReportsMax`, ended tasks first. They are recorded before the
   * node becomes ready, so a task that ended during a disconnect is not counted as running.
   */
  readonly reports: readonly TaskReport[]
  /** The host is shutting down. Any other registration clears `Node.shutdownAtMs`. */
  readonly isShuttingDown?: true | undefined
}

export const helloReportsMax = 1_000

export interface SessionOpened {
  readonly session: string
  readonly heartbeatMs: number
  /** Manager addresses, for reconnecting after the leader is lost. */
  readonly managers: readonly ManagerAddress[]
  /** The leader's node id, if the request went through another manager. */
  readonly leader?: string
}

export interface ManagerAddress {
  readonly node: string
  readonly address: string
}

/** A task as its worker needs it; `spec` is resolved. */
export interface AssignedTask {
  /** `service.slot.generation`: the service's id, the replica number, and the attempt to run that replica. */
  readonly id: string
  readonly service: string
  readonly serviceName: string
  readonly slot: number
  /**
   * Tells apart tasks that share an id, because a manager went back to a snapshot. An assignment that a release before 0.8.0
   * stored lacks it.
   */
  readonly createdAtMs?: number | undefined
  readonly desired: DesiredState
  /** The task's recorded terminal state. An ended task never runs again, but its logs stay readable until it is removed. */
  readonly ended?: TaskState
  readonly spec: ResolvedServiceSpec['task']
  /** The slot has volumes of its own on some node, so the worker must call `volumes.admit` even if the task mounts nothing. */
  readonly hasSlotVolumes?: boolean | undefined
  /** See `labelledParts`. Absent if there are none. */
  readonly labelled?: readonly string[]
  /** The numbers on which the task listens, one for each of `spec.ports`. The worker adds them when it prepares the task. */
  readonly ownPorts?: readonly number[] | undefined
  /** The worker adds these too. */
  readonly serviceVariables?: readonly ServiceVariable[] | undefined
  /** The ids of `spec.reserve.generic`, which the worker chooses. */
  readonly genericIds?: GenericIds | undefined
}

/** A secret or config that tasks of the node need. */
export interface AssignedPayload {
  readonly id: string
  /** The next chunk of data. Absent if the payload was removed or the managers cannot decrypt it. */
  readonly data?: Uint8Array
  /** True if later messages carry more chunks. */
  readonly hasMore?: true
}

/** A service's `availability.minRunning`, for its driver. */
export interface ServiceBudget {
  readonly service: string
  readonly driver: string
  readonly minRunning: number
}

export interface Assignments {
  /** `complete`: anything not in `set` must be stopped and forgotten. */
  readonly type: 'complete' | 'incremental'
  /** Must equal the `resultsIn` of the message before; else the agent opens the stream again. 0 for `complete`. */
  readonly appliesTo: number
  readonly resultsIn: number
  readonly set: readonly AssignedTask[]
  /** In a `complete` message: replace a task that differs from its assignment. */
  readonly checksSpecs?: true
  /** Task ids to stop and forget. */
  readonly remove: readonly string[]
  /** Secrets for the tasks sent so far, each once per stream. A secret may arrive in a later message than its task. */
  readonly secrets?: readonly AssignedPayload[]
  /** Ids of secrets that no task here needs any more: forget them. */
  readonly dropSecrets?: readonly string[]
  /** Configs follow the same rules as secrets. */
  readonly configs?: readonly AssignedPayload[]
  readonly dropConfigs?: readonly string[]
  /**
   * Changes to the catalog, the list of routes and reachable tasks. A `complete` message without it empties the catalog. The
   * field is named `routes` because every release sends it under that name.
   */
  readonly routes?: CatalogUpdate
  /** The plan of routed networks, when it has changed. Null, or a `complete` message without it, means that there is none. */
  readonly routedPlan?: RoutedPlan | null
  /** All budgets, when one has changed. A `complete` message without it means that there are none. */
  readonly budgets?: readonly ServiceBudget[]
  /** Which stopped containers to keep. A `complete` message has the entries of all services. */
  readonly retention?: RetentionUpdate
  /** In a `complete` message: the ids of all namespaces. The worker deletes the logs of any other. */
  readonly namespaces?: readonly string[]
  /** Ids of namespaces that were removed since the last message. */
  readonly dropNamespaces?: readonly string[]
  readonly managers?: readonly ManagerAddress[]
}

/** The task states that a worker may report. Only managers set the other states. */
export const reportedStates = [
  'assigned',
  'accepted',
  'preparing',
  'ready',
  'starting',
  'running',
  'complete',
  'shutdown',
  'failed',
  'rejected',
] as const satisfies readonly TaskState[]

export interface TaskReport extends TaskStatus {
  readonly id: string
  readonly state: TaskState
  readonly exitCode?: number
  /** See `AssignedTask`. The leader ignores a report about another task with the same id. */
  readonly createdAtMs?: number | undefined
}

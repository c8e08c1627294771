/**
 * The public types of `createPeer` and `connect`. Names are camelCase and include units, and dates are `Date` objects.
 * Every write accepts a `requestId`. Repeating the id returns the first outcome. The exception is `services.update`, which may
 * write more than once. To retry safely, read the service first or use `replace` with the version you saw.
 */

import type { ExecOptions, LogOptions, TerminalSize, UnitStats } from '../drivers/driver.js'
import type { Availability, NodeDescription, NodeRole, NodeState } from '../model/node.js'
import type { ResolvedPort } from '../model/port.js'
import type { ServiceSpec } from '../model/service.js'
import type { DesiredState, TaskState } from '../model/task.js'
import type { Coordination } from './duty-types.js'
import type { ClusterEvent, EventOptions } from './event-types.js'
import type { Hold, RouteCertificate, UrlWhy } from './http-control.js'
import type { HostReport, Images, Registries, Volumes } from './image-types.js'
import type { JobStatus, Jobs } from './job-types.js'
import type { KV } from './kv-types.js'
import type { Endpoint, Networks } from './network-types.js'
import type { Configs, Secrets } from './payload-types.js'
import type { DrainCall, Rollout, ServiceRollouts } from './rollout-types.js'
import type { Topics } from './topics/types.js'
import type { Change, Followed, FollowOptions, Goal, Progress, WatchOptions } from './watch-types.js'

export type * from './network-types.js'
export type * from './payload-types.js'
export type * from './watch-types.js'

/** Raft index of the last change; opaque, comparable. */
export type Version = number

export interface Meta {
  readonly id: string
  readonly version: Version
  readonly createdAt: Date
  readonly updatedAt: Date
  /** True if a manager without quorum answered. The data may be out of date. */
  readonly stale?: boolean
}

/**
 * Options of one call. Unknown options are refused with ERR_SKEIN_INVALID_OPTION. `deadlineMs` counts from now (default 10,000,
 * at most an hour). A write that misses its deadline may still have been applied.
 */
export interface Call {
  readonly signal?: AbortSignal
  readonly deadlineMs?: number
  readonly requestId?: string
}

/**
 * Options of a call that changes what runs. It returns as soon as the change is recorded, or with `wait: true` once the change is
 * done: every slot runs the present spec and has done so for 5 s, and every process that was to stop has ended. Tasks on nodes
 * that
 * are down are not waited for.
 *
 * With `wait`, `deadlineMs` covers both the write and the wait. By default a rollout is followed to its end.
 * Any other wait ends after a minute without progress, or
 * after an hour. A newly running replica counts as progress, and so does a process that is still stopping. A failed wait does
 * not undo the change.
 */
export interface WaitingCall extends Call {
  /** @throws ERR_SKEIN_TASKS_EXHAUSTED with the failing task, ERR_SKEIN_NOT_CONVERGED past the deadline */
  readonly wait?: boolean
}

export interface ReplaceOptions extends WaitingCall {
  /**
   * These services lose the routes and published ports that the new spec has. That is one write, so no request finds the route
   * missing; open TCP connections stay where they are. The write must not replace tasks, and the service's last rollout must have
   * ended (ERR_SKEIN_PRECONDITION). It needs cluster level 5.
   */
  readonly takeFrom?: readonly string[]
}

/** `stale` is true if a manager without quorum answered. The items may then be out of date. */
export interface List<T> {
  readonly items: readonly T[]
  readonly version: Version
  readonly stale: boolean
}

export interface Service extends Meta {
  readonly name: string
  readonly spec: ServiceSpec
  /** The ports of the spec with their defaults, and with the free ports that the cluster chose. */
  readonly ports?: readonly ResolvedPort[]
  readonly previous?: ServiceSpec
  /** Absent until the service is updated. */
  readonly rollout?: Rollout
  /** The rollout in Swarm's words: updating, paused, completed, rollback_started, rollback_paused or rollback_completed. */
  readonly update?: { readonly state: string; readonly message: string }
  readonly specVersion: number
  /** The desired number of slots. `running` counts those with a running task. */
  readonly desired: number
  readonly running: number
  readonly job?: JobStatus
  /** Set while a dependency or the pre-deploy task holds back the current version. `stuck`: no progress is in sight. */
  readonly gate?: { readonly state: 'waiting' | 'stuck' | 'failed'; readonly failedTask?: string }
  /** Why the current version has no tasks, or why the job failed. */
  readonly why?: string
}

export interface Task extends Meta {
  /** `web.1` */
  readonly name: string
  readonly service: string
  readonly serviceName: string
  /** A container's image with its digest, or with its id if no registry has the image. */
  readonly image?: string
  readonly slot: number
  readonly generation: number
  readonly specVersion: number
  readonly node: string | undefined
  readonly nodeName: string | undefined
  readonly desired: DesiredState
  readonly observed: TaskState
  /** The reason for the observed state. For a pending task, the reason why it cannot be placed. */
  readonly why: string
  readonly exitCode: number | undefined
  /** The task matches the service's current spec. It stays current after a change that needs no task replaced. */
  readonly current: boolean
  /** The task's slot has used up its restart attempts or may not restart. No further attempt follows. */
  readonly exhausted: boolean
  /** The task completed, and its restart policy requires no further run. */
  readonly finished: boolean
  /**
   * The task's node is down, so `observed` is the last known state. The task continues if the node returns before a replacement
   * runs.
   */
  readonly away: boolean
  /** The task belongs to a global service, and its node takes no tasks now. Its slot is neither restarted nor updated. */
  readonly suspended?: true
}

export interface Node extends Meta {
  readonly name: string
  readonly role: NodeRole
  /** The target role of a promotion or demotion in progress. */
  readonly becoming: NodeRole | undefined
  readonly availability: Availability
  /** Set on a drained node. `stopped` names the first 100 tasks that were stopped for lack of room or time. */
  readonly drain?: { readonly until: Date; readonly stopped: readonly string[] }
  readonly state: NodeState
  readonly why: string
  readonly leader: boolean
  /** The node's role in Raft. Undefined for workers. */
  readonly raft: 'leader' | 'voter' | 'learner' | undefined
  readonly address: string
  readonly labels: Readonly<Record<string, string>>
  readonly description: NodeDescription | undefined
  readonly reserved: { readonly cpus: number; readonly memoryBytes: number }
  /** Tasks that run or are about to. */
  readonly tasks: number
  /** The load that the node reports by gossip. Undefined if the node is down or has not reported for three minutes. */
  readonly load: NodeLoad | undefined
}

/**
 * A node's report on its machine and process. It is sent once a minute, and after a change of 10% (at most every 10 s). The
 * scheduler does not use it.
 */
export interface NodeLoad {
  /** Used part of the machine's CPU, 0..1, a moving average over some seconds. */
  readonly cpu: number
  readonly memoryFreeBytes: number
  /** How late the process's timers are, a moving average in milliseconds. */
  readonly lagMs: number
  /**
   * Free bytes on the data directory's disk. Absent for a node without a directory. Release 0.1.0 omits this field and the
   * following fields. Lists of over 5,000 nodes include them only for managers.
   */
  readonly diskFreeBytes?: number
  /** Managers only: the time to write and sync the Raft log, as a moving average in whole milliseconds. */
  readonly syncMs?: number
  /** Whether the node can exchange datagrams with other nodes. Absent with `datagrams: false`. */
  readonly datagrams?: boolean
  readonly certificateEnds?: Date
  /** How far the node's clock is ahead of the leader's, negative if behind. Accurate to about a second. Absent until measured. */
  readonly clockAheadMs?: number
}

/** Explains a task's state in one line. For a pending task, `placement` counts nodes per reason, summing to `evaluated`. */
export interface Why {
  readonly task: Task
  readonly text: string
  readonly placement?: {
    readonly evaluated: number
    readonly reasons: readonly { readonly nodes: number; readonly reason: string }[]
  }
  /** Earlier attempts in the slot, newest first. */
  readonly history: readonly Task[]
  readonly stale?: boolean
}

export interface Status {
  readonly cluster: string
  readonly node: string
  readonly name: string
  readonly role: NodeRole
  readonly leading: boolean
  readonly term: number
  readonly leader: string | undefined
  readonly leaderName: string | undefined
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly quorum: { readonly voters: number; readonly reachable: number; readonly mayLose: number }
  readonly stale: boolean
  /**
   * The feature level that all managers support. Newer commands are unavailable until every manager is upgraded. Release 0.1.0
   * has level 1 and omits the field.
   */
  readonly level?: number
}

/** The cluster's root certificates. */
export interface CertificateAuthority {
  /** Set if a manager without a quorum answered. */
  readonly stale?: boolean
  /** Newest first. The newest root issues new certificates. */
  readonly roots: readonly {
    /** SHA-256 of the certificate, in hex: what join tokens pin. */
    readonly digest: string
    /** Certificates issued by a `retired` root are accepted only for renewal. */
    readonly state: 'trusted' | 'retired'
    readonly notAfter: Date
  }[]
  /** During a rotation, the live nodes that still use a certificate from the old root. */
  readonly waitingFor: readonly string[]
  /** The certificates of HTTP routes. Absent if no route has `tls`, and before release 0.5.0. */
  readonly routes?: readonly RouteCertificate[]
}

export interface LogLine {
  readonly task: string
  readonly node: string
  readonly stream: 'stdout' | 'stderr'
  readonly at: Date
  readonly text: string
  /** The raw line. Present only if it is not valid UTF-8, in which case `text` has U+FFFD in place of the invalid bytes. */
  readonly bytes?: Uint8Array
  /** The line is longer than 16 KiB and continues in the next `LogLine` of the same task and stream. */
  readonly continues?: true
}

export interface Filter {
  readonly name?: string
  readonly labels?: Readonly<Record<string, string>>
}

export interface Services extends ServiceRollouts {
  create(spec: ServiceSpec, o?: WaitingCall): Promise<Service>
  /**
   * Creates the service, or updates it to a spec that it has never had. Keeps a replica count that was set by other means. Every
   * process of an app may call this at its start. Resolves with the service as it is, which may have a newer spec.
   * @throws ERR_SKEIN_FORBIDDEN with a worker's key, if something would have to change
   */
  ensure(spec: ServiceSpec, o?: WaitingCall): Promise<Service>
  /** Looks up by name, id or unique id prefix of at least six characters. @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
  get(ref: string, o?: Call): Promise<Service>
  list(filter?: Filter, o?: Call): Promise<List<Service>>
  remove(ref: string, o?: WaitingCall): Promise<void>
  /** Reads the spec, calls `change` and writes the result. Retries if the spec was changed concurrently. */
  update(ref: string, change: (spec: ServiceSpec) => ServiceSpec, o?: WaitingCall): Promise<Service>
  /** Writes the spec only if the service still has this version. @throws ERR_SKEIN_VERSION_CONFLICT with `detail.current` */
  replace(ref: string, spec: ServiceSpec, version: Version, o?: ReplaceOptions): Promise<Service>
  /** Sets the replica count. Like `update` and `replace`, it resets exhausted restart attempts even if nothing changes. */
  scale(ref: string, replicas: number, o?: WaitingCall): Promise<Service>
  /** Replaces every task as in a rolling update. Also restarts slots that had finished or used up their attempts. */
  restart(ref: string, o?: WaitingCall): Promise<Service>
  /** Keeps new requests and connections waiting at every node's proxy for `forMs`: at most 30,000, the default. */
  hold(ref: string, o?: Call & { readonly forMs?: number }): Promise<Hold>
  /** Ends a hold early. */
  release(ref: string, o?: Call): Promise<Hold>
  /**
   * Yields progress until every slot has run the current spec for `monitorMs` and all obsolete tasks have ended.
   * `Cluster.follow` does the same for several services at once.
   * @throws ERR_SKEIN_TASKS_EXHAUSTED with the failing task, ERR_SKEIN_NOT_CONVERGED after `timeoutMs`
   * @throws ERR_SKEIN_ROLLED_BACK, ERR_SKEIN_UPDATE_PAUSED with the reason, the failed task and its last lines
   */
  converge(ref: string, o?: FollowOptions): AsyncIterable<Progress>
  logs(ref: string, o?: LogOptions): AsyncIterable<LogLine>
  /**
   * The addresses of the service's running tasks, as known to the leader.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_FORBIDDEN (a worker's key)
   */
  endpoints(ref: string, o?: Call): Promise<List<Endpoint>>
}

export interface TaskExecOptions extends Partial<Omit<ExecOptions, 'input'>> {
  /** Standard input, and new sizes of the terminal. Default: no input. */
  readonly input?: AsyncIterable<Uint8Array | string | TerminalSize> | undefined
}

export interface Tasks {
  /** Looks up by id, id prefix or `service.slot`, which means the slot's newest task. */
  get(ref: string, o?: Call): Promise<Task>
  list(filter?: { readonly service?: string; readonly node?: string }, o?: Call): Promise<List<Task>>
  why(ref: string, o?: Call): Promise<Why>
  /**
   * Runs a command in a running task and resolves with its exit code. A service's name stands for its first running task.
   * @throws ERR_SKEIN_PRECONDITION, ERR_SKEIN_BUSY, ERR_SKEIN_FORBIDDEN (a worker's key), ERR_SKEIN_LINK_LOST, ERR_SKEIN_ABORTED
   */
  exec(ref: string, command: readonly string[], o?: TaskExecOptions): Promise<number>
  /** Measures a running container, which takes up to two seconds. @throws ERR_SKEIN_PRECONDITION */
  stats(ref: string, o?: Pick<Call, 'signal'>): Promise<UnitStats>
  logs(ref: string, o?: LogOptions): AsyncIterable<LogLine>
}

export interface Nodes {
  get(ref: string, o?: Call): Promise<Node>
  list(o?: Call): Promise<List<Node>>
  /**
   * Tests rights, firewall and name resolution on each ready node with an engine, or on `node` only. Each starts two containers
   * for a few seconds. The default deadline is one minute.
   */
  checkHosts(o?: Call & { readonly node?: string }): Promise<readonly HostReport[]>
  /** Moves the node's tasks elsewhere and assigns it no new tasks. With `wait`, returns once its processes have ended. */
  drain(ref: string, o?: DrainCall): Promise<Node>
  /** Assigns the node no new tasks. Running tasks stay. */
  pause(ref: string, o?: Call): Promise<Node>
  /**
   * Lets the node receive tasks again.
   * @throws ERR_SKEIN_FORBIDDEN (a worker's key, unless that same key had paused or drained its node)
   */
  activate(ref: string, o?: Call): Promise<Node>
  /**
   * Sets labels; null removes a label.
   * @throws ERR_SKEIN_TOO_LARGE (over 64 KiB, or over 8 MiB of data for all nodes together)
   */
  label(ref: string, labels: Readonly<Record<string, string | null>>, o?: Call): Promise<Node>
  /**
   * Promotes a worker to manager. The node keeps its process, tasks and name, and votes once it has caught up. `becoming` is set
   * until the role has changed. On a manager, the call only cancels a pending demotion.
   * @throws ERR_SKEIN_PRECONDITION if the node is down or has no listen address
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
  remove(ref: string, o?: Call & { readonly force?: boolean }): Promise<void>
}

export interface Tokens {
  /** Replaces this role's join token and returns the new join string. Existing members are not affected. */
  rotate(role: NodeRole, o?: Call): Promise<string>
}

export interface Authority {
  show(o?: Call): Promise<CertificateAuthority>
  /**
   * Creates a new root certificate. Nodes renew automatically, and the old root is retired once all live nodes have renewed. The
   * manager join string (or founding token) and all operator clients, including this client, lose access at once. Get the new
   * string on a manager, with `peer.invite('manager')` or `skein invite manager`.
   * @throws ERR_SKEIN_PRECONDITION while a rotation is under way
   */
  rotate(o?: Call): Promise<CertificateAuthority>
}

export interface BackupOptions {
  /** Must not be empty. The backup cannot be restored without this passphrase. */
  readonly passphrase: string
  readonly signal?: AbortSignal
}

/** The cluster, from any peer or client; followers forward to the leader. */
export interface Cluster extends Topics, Coordination {
  readonly services: Services
  readonly tasks: Tasks
  readonly jobs: Jobs
  /** Checks each step from a URL to a task. `address` replaces the look-up of the URL's host. */
  why(url: string, o?: Call & { readonly address?: string }): Promise<UrlWhy>
  readonly nodes: Nodes
  readonly secrets: Secrets
  readonly configs: Configs
  readonly networks: Networks
  readonly images: Images
  readonly registries: Registries
  readonly volumes: Volumes
  readonly kv: KV
  /**
   * Yields changes from now on, or after `since`. Switches managers if the current manager is lost or cut off from the leader,
   * and waits indefinitely if none is available. Ends when `signal` aborts or the peer or client stops.
   */
  watch(o?: WatchOptions): AsyncIterable<Change>
  /**
   * Yields the progress of several goals, using one watch, until each is reached or has failed. A failed goal is yielded as
   * `failed` and does not affect the others.
   * @throws ERR_SKEIN_ABORTED
   */
  follow(goals: readonly Goal[], o?: FollowOptions): AsyncIterable<Followed>
  /** Yields what has happened in the cluster, oldest first. A bounded number of events is kept. */
  events(o?: EventOptions): AsyncIterable<ClusterEvent>
  /** The cluster's status as seen by the contacted peer. */
  clusterStatus(o?: Call): Promise<Status>
  /** The join string for the next machine. */
  invite(role: NodeRole, o?: Call): Promise<string>
  readonly tokens: Tokens
  readonly ca: Authority
  /**
   * Streams the cluster's current state as one encrypted file. `writeBackup` saves the file, and `restoreBackup` founds a
   * cluster from it. See docs/backup.md for the contents. The passphrase never leaves this process. Iterate only once.
   * @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_FORBIDDEN (a worker's key), ERR_SKEIN_PRECONDITION (the manager is of an older
   * release), ERR_SKEIN_ABORTED
   */
  backup(o: BackupOptions): AsyncIterable<Uint8Array>
}

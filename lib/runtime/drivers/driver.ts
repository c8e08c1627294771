/**
 * The interface between a node's agent and its drivers. The agent decides when tasks start and stop. A driver prepares each task
 * as a `Unit`: a handle on one container, process, pod or function.
 */
import type { Logger } from '../../base/logger.js'
import type { FilesReport } from '../../model/data/files.js'
import type { DriverAbility } from '../../model/nodes/driver-abilities.js'
import type { DriverStatus } from '../../model/nodes/node.js'
import type { HealthCheck } from '../../model/spec/health.js'
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import type { RetentionUpdate } from '../../model/stacks/container-reuse.js'
import type { ExecOptions, LogOptions, PathStat, UnitLogLine, UnitStats } from '../../model/tasks/task-io.js'
import type { ContainerNames } from './container-names.js'
import type { ContainerRoutes } from './container-routes.js'
import type { EngineStore } from './engine-store.js'
import type { TaskBlobs } from './task-blobs.js'

/**
 * Runs tasks, for example as functions, child processes or containers. The agent makes all decisions. A driver of your own needs
 * only the members of `MinimalDriver`.
 */
export interface RuntimeDriver {
  /** What a spec gives as `task.driver` to choose this driver. */
  readonly name: string
  /**
   * What this driver can do. A task that needs more is not placed on this node. Without the list, the driver gets every task that
   * names it, and rejects in `prepare` what it cannot run. See docs/guides/write-a-driver.md.
   */
  readonly abilities?: readonly DriverAbility[]
  /** The images and volumes of the engine. The leader uses the store of the first driver of a peer that has one. */
  readonly store?: EngineStore
  /**
   * The driver applies its own timeouts to slow calls, and reports them.
   * @internal
   */
  readonly isSelfSupervised?: true
  /** Called once by each peer, before `recover` and `prepare`. A driver that cannot serve a second peer throws here. */
  attach?(host: DriverHost): void
  /** The driver's present condition, which becomes part of the node's description. Synchronous. Needs `attach`. */
  status?(): DriverStatus
  /**
   * Resolves if the driver would notice the end of its tasks now, and rejects with the reason if not. For a driver that depends on
   * an engine or an API. Time without a response does not count towards `update.monitorMs`. It is called about once a second during
   * a deploy, so it must be cheap. Without this method, the driver's tasks always count as observed.
   */
  ping?(signal: AbortSignal): Promise<void>
  /** What this driver can offer on this host. */
  describe(): Promise<DriverDescription>
  /** Does everything except starting: looks up the command, creates directories. An error makes the task `rejected`, and its message says why. */
  prepare(task: Assigned, signal: AbortSignal): Promise<Unit>
  /** Returns the units that survived a restart of the agent, by task id. Tasks without a unit are replaced. */
  recover?(tasks: readonly Assigned[]): Promise<ReadonlyMap<string, Unit>>
  /**
   * Returns the logs of tasks that ended before this agent started, by task id. Called once, after `recover`. The agent removes a
   * log when the cluster no longer lists its task. Without this method, logs do not outlive the agent.
   */
  kept?(): Promise<ReadonlyMap<string, KeptLog>>
  /**
   * Receives the `minRunning` of all this driver's services, by service id, for a system such as Kubernetes that evicts tasks by
   * itself.
   * @internal
   */
  setBudgets?(minRunning: ReadonlyMap<string, number>): void
  /**
   * Receives the leader's list of the containers to keep after their tasks end. Called before the tasks of the same message are
   * prepared.
   * @internal
   */
  retain?(update: RetentionUpdate, type: 'complete' | 'incremental'): void
  /** The generic resources of the container that this task would start again. @internal */
  retainedIds?(task: Pick<Assigned, 'id' | 'service' | 'isHeld'>): Assigned['genericIds']
  /**
   * Waits until nothing that an ended task of this service has left is in this task's way. Called before its ports are checked.
   * @internal
   */
  awaitPredecessors?(task: Pick<Assigned, 'id' | 'service' | 'spec'>, signal: AbortSignal): Promise<void>
  /**
   * Releases the driver's own resources, such as helpers and watchers. The agent stops the units first. If peers share the driver,
   * their calls wait until the last of them stops.
   */
  close?(): Promise<void>
}

/** The peer that a driver works for. */
export interface DriverHost {
  /** The node's id. */
  readonly node: string
  /** A path in the peer's data directory that this driver may create and use. Undefined if the peer has no directory. */
  readonly dir: string | undefined
  /** The peer's logger. */
  readonly logger: Logger
  /** The node's DNS server, which resolves service names for containers. */
  readonly names?: ContainerNames | undefined
  /** Connects containers on routed networks to other nodes. @internal */
  readonly routes?: ContainerRoutes | undefined
  /** The files and layers that the specs of this node's tasks name. */
  readonly blobs?: TaskBlobs | undefined
  /** Reports to the leader on the uploaded files that a task mounts, such as whether the task has changed them. Never rejects. */
  readonly reportFiles?: ((task: string, report: FilesReport) => Promise<boolean>) | undefined
  /** Reports that `status` now returns something else. */
  statusChanged(): void
}

/** The CPUs, memory and platform that a driver offers to the scheduler. */
export interface DriverDescription {
  /** The number of CPUs that tasks may use, which can be a fraction. It sets the node's capacity only for a `remote` driver. */
  readonly cpus: number
  /** The memory that tasks may use, in bytes. As with `cpus`, it sets the node's capacity only for a `remote` driver. */
  readonly memoryBytes: number
  /** The operating system and architecture on which tasks run, such as `linux/x64`. Absent if unknown. */
  readonly platform?: string
  /** Whether the driver enforces `resources.limit`. Absent if unknown. */
  readonly limits?: 'enforced' | 'ignored'
}

/** One task as a driver sees it. */
export interface Assigned {
  /** The task's id. Each attempt has a new one. */
  readonly id: string
  /** The id of the task's service. It stays the same when the task is replaced. */
  readonly service: string
  /** The service's name. `service` is its id. */
  readonly serviceName?: string
  /** The number of the task's replica slot, as a decimal string. A replacement has the same slot. */
  readonly slot: string
  /** The task is prepared early, and starts only after its predecessor has stopped. */
  readonly isHeld?: boolean
  /** An earlier image may have had a VOLUME that the task's image lacks. @internal */
  readonly hasSlotVolumes?: boolean | undefined
  /** The ids of the generic resources that the task has reserved, by kind. `spec.env` has them too. */
  readonly genericIds?: Readonly<Record<string, readonly string[]>>
  /** What to run, with the defaults filled in. */
  readonly spec: ResolvedServiceSpec['task']
  /** The task's own copies, by target. A driver must not store them beyond the task's lifetime, and must zero them after use. */
  readonly secrets: ReadonlyMap<string, Uint8Array>
  /** The task's own copies, by target. A target is a path that cannot escape its directory. */
  readonly configs: ReadonlyMap<string, Uint8Array>
}

/**
 * One prepared task. `start` is called at most once, and the other methods any number of times. `stop` may come without a `start`,
 * after a failed one, or during one that ignores its signal.
 */
export interface Unit {
  /**
   * The agent applies no timeout to `start` and `remove`. The unit cleans up after failures and reports them. Its `stop` ends a
   * pending start.
   * @internal
   */
  readonly isSelfSupervised?: true
  /** Where a process runs. The reason of its failure names it. @internal */
  readonly workingDir?: string
  /**
   * Resolves when the task runs. An error makes the task `failed`.
   * @param signal Aborts when the task is no longer wanted. Check it after each `await`, and reject instead of launching the task.
   * @param onDelay Takes the reason why the task does not run yet, for `skein task why`. Each new reason is written to the cluster.
   */
  start(signal: AbortSignal, onDelay?: (reason: string) => void): Promise<void>
  /** Resolves when the task has ended for any reason. Never rejects. */
  wait(): Promise<UnitEnd>
  /** Resolves when the task's program has exited, for a driver that cleans up before `wait` resolves. Never rejects. */
  readonly programExited?: Promise<void>
  /**
   * Reports what others do to the running task, as with `docker pause` or `docker restart`. The listener gets the reason why the
   * task cannot serve, and undefined once it runs again. After a restart, `host`, `forwardedPorts` and `pid` may have changed.
   * @internal
   */
  watchOutsideChanges?(listener: (fault: string | undefined, cause?: 'restart') => void): void
  /** Asks the task to stop, and forces it after `graceMs`. Resolves when the task and everything it started have ended. */
  stop(graceMs: number): Promise<void>
  /** The IP address at which the peer reaches the task's ports. Read after `start` and `recover`. Default 127.0.0.1. */
  readonly host?: string | undefined
  /** Ports of 127.0.0.1 by target, such as '80/tcp', for a task whose own address the peer cannot reach. */
  readonly forwardedPorts?: Readonly<Record<string, number>> | undefined
  /** The id of a container's first process on this host. While the peer is away, its proxy serves the container until that process ends. */
  readonly pid?: number | undefined
  /** Removes the task's files. */
  remove(): Promise<void>
  /** Yields the task's output, oldest first. */
  logs(options: LogOptions): AsyncIterable<UnitLogLine>
  /** Hands all output to the sink as it is written, so that the node need not read `logs` to keep it. @internal */
  copyOutput?(sink: RecordSink): void
  /** What the task has written since the last line break of each stream. @internal */
  unfinishedLines?(): readonly UnitLogLine[]
  /** Runs a command in the running task's environment. Resolves with the exit code after all output; rejects on abort. */
  exec?(command: readonly string[], options: ExecOptions): Promise<number>
  /**
   * For a task with `attach`, called once before `start`. Resolves when all output has been passed on, or the start has failed.
   * @internal
   */
  attach?(streams: UnitStreams): Promise<void>
  /** The files of the running task. @internal */
  files?(): UnitFiles
  /** Measures what the running task uses. */
  stats?(signal: AbortSignal): Promise<UnitStats>
  /**
   * Reads the running task's counters, for `cluster.usage` and autoscaling. It is called every two seconds, so it must be cheap. No
   * call begins before the previous one has ended.
   */
  usage?(): Promise<UnitUsage | undefined>
  /**
   * Tells the unit whether the task is running and healthy, and so counts towards `minRunning`.
   * @internal
   */
  setServing?(isServing: boolean): void
  /** While the node's disk is stalled, the unit reports its exit without waiting for its cleanup. @internal */
  setDiskStalled?(isStalled: boolean): void
  /** True if the driver has paused the task during the last `ms`. A probe that failed in that time is not counted. */
  wasPausedWithin?(ms: number): boolean
  /** The health check that the task's image declares. The agent runs it. */
  readonly imageHealth?: HealthCheck | undefined
}

/**
 * The input and output of a task's main process, for an attached caller.
 * @internal
 */
export type UnitStreams = Pick<ExecOptions, 'input' | 'onOutput'>

/**
 * Access to a running task's files. Paths are absolute, and archives are uncompressed tar. A truncated archive is an error.
 * @internal
 */
export interface UnitFiles {
  stat(path: string, signal: AbortSignal): Promise<PathStat>
  read(path: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  write(dir: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>
}

/** Takes whole records in the format of `TaskLog`. The caller awaits a returned promise before it writes more. @internal */
export type RecordSink = (records: Uint8Array) => Promise<void> | undefined

/** The resource counters of a running task. A value that the driver cannot measure is absent. */
export interface UnitUsage {
  /** The CPU time that the task has used so far. */
  readonly cpuSeconds?: number
  /** The memory that the task uses now. */
  readonly memoryBytes?: number
}

/** The log of a task that an earlier agent ran. */
export type KeptLog = Pick<Unit, 'logs' | 'remove'>

/** How a task ended, as its driver reports it. */
export interface UnitEnd {
  /** Exit code; 128 + signal number when a signal ended it, and 137 when `stop` had to force it. */
  readonly code: number
  /** The cause of the end, for a person to read, in any words. A unit that `stop` had to force must give one. */
  readonly why?: string
  /** Somebody else has stopped the task. It has then failed, even with the code 0. @internal */
  readonly isInterrupted?: true
}

/**
 * The types of a service: the spec that users write, the resolved spec with defaults from `resolveServiceSpec`, and the record
 * that managers replicate. A slot is one replica, such as `web.2`, which outlasts its tasks. A record that an earlier release
 * stored may lack any optional field.
 */

import { isDeepStrictEqual } from 'node:util'
import type { MountBackup } from '../data/backup-mode.js'
import type { LocalImage } from '../data/image.js'
import type { Mount } from '../data/mount.js'
import type { FileAccess, PayloadRef } from '../data/payload.js'
import type { VolumeBackup } from '../data/volume-backup.js'
import type { GenericNeeds } from '../nodes/generic.js'
import type { RunRecord, SkippedRuns } from '../tasks/job-run.js'
import type { RebalanceRecord } from '../tasks/rebalance.js'
import type { LastingChange, PortCheck, RetainedVersion, Rollout } from '../tasks/rollout.js'
import type { AvailabilityBudget, RollbackPolicy, UpdatePolicy } from '../tasks/rollout-policy.js'
import type { Shortage } from '../tasks/shortage.js'
import type { TerminalSize } from '../tasks/task-io.js'
import type { InNamespace } from '../tenants/namespace.js'
import type { SettingGroup } from '../tenants/tenant.js'
import type { ResolvedRoute, Route } from '../traffic/http-route.js'
import type { NetworkRef } from '../traffic/network.js'
import type { Port, ResolvedPort, TaskPort } from '../traffic/port.js'
import type { ServedOverrides } from '../traffic/served.js'
import type { Autoscale, AutoscaleRecord, ParkedSlot } from './autoscale.js'
import type { ContainerSettings } from './container.js'
import type { HealthCheck, ReadyCheck } from './health.js'
import type { ResolvedMode, ServiceMode } from './mode.js'
import type { Dependency, PreDeploy } from './order.js'

/** What each task of a service runs, with its environment, mounts and checks. */
export interface TaskTemplate {
  /** Runtime driver by name. Default: 'docker' with an `image`, otherwise 'process'. */
  readonly driver?: string
  /** The container image, as `docker pull` takes it. The leader appends the digest that a tag has at deploy. */
  readonly image?: string
  /** Set by the leader instead of a digest if only engines hold the image. Leave it out to resolve the tag anew. */
  readonly localImage?: LocalImage
  /** Settings that apply only to containers. An omitted setting is left to the image or the engine. */
  readonly container?: ContainerSettings
  /** The container's volumes, bind mounts, tmpfs mounts and uploaded files. */
  readonly mounts?: readonly Mount[]
  /** The health check, which tests whether the task works. Default: the image's HEALTHCHECK, if it has one. */
  readonly health?: HealthCheck
  /** The readiness check, which tests whether the task can accept traffic. A failure never stops the task. Default: no check. */
  readonly ready?: ReadyCheck
  /** What to run; for `process` the file and its arguments, for `inline` the function's name and its arguments. */
  readonly command?: readonly string[]
  /** Environment variables. Values may hold templates such as `{{.Task.Slot}}`. */
  readonly env?: Readonly<Record<string, string>>
  /** The input of a job, given to its tasks as `SKEIN_PAYLOAD`. Unlike in `env`, templates are not filled in. */
  readonly payload?: string
  /** Set by `jobs.run`: the task waits for its caller, who gives its input and takes its output in place of the log. */
  readonly attach?: {
    /** The size at which the task's terminal starts. Default: no terminal. */
    readonly terminal?: TerminalSize
  }
  /**
   * A folder on the caller's machine, which is uploaded to the task's node. The process starts in it. `.skeinignore` in the folder
   * lists the files to exclude. A stored spec has the digest of the folder instead. See docs/guides/files.md.
   */
  readonly files?: string
  /** The absolute working directory on the task's node. With `files`, a directory inside that folder. */
  readonly workingDir?: string
  /** Signal that asks the task to stop. Default: the image's STOPSIGNAL, or else 'SIGTERM'. */
  readonly stopSignal?: string
  /** Milliseconds between the stop signal and SIGKILL. Default 10,000. */
  readonly stopGraceMs?: number
  /**
   * Milliseconds without a manager after which the node stops the task, from 5,000 to 3,600,000. By default the task keeps
   * running. Use this for a task that must never run twice: its replacement starts only when the task has certainly stopped. A
   * larger value delays the replacement.
   */
  readonly selfFenceAfterMs?: number
  /** Secrets that the tasks may read, each as a name or with a target file name. At most 64. */
  readonly secrets?: readonly (string | SecretUse)[]
  /**
   * The ACME certificates of routes that the tasks receive beside their secrets, each as a route's host or with a target file
   * name. A file holds the chain and the private key as PEM. Each renewal restarts the service. At most 16.
   */
  readonly certificates?: readonly (string | CertificateUse)[]
  /** Configs that the tasks receive, each as a name or with a target path. At most 64. */
  readonly configs?: readonly (string | ConfigUse)[]
  /** Names of the networks that the tasks join. At most 16. Default: only the network `default`. */
  readonly networks?: readonly string[]
  /** CPU and memory reservations and limits for each task. */
  readonly resources?: {
    /** The resources that the scheduler reserves on the node. A task waits until a node has this much left. */
    readonly reserve?: {
      /** CPUs to reserve, such as 0.5. */
      readonly cpus?: number
      /** Memory to reserve. */
      readonly memoryBytes?: number
      /**
       * Countable resources that nodes declare, by kind, such as `{ gpu: 1 }`. `all` takes all that the node has of a kind. The task
       * finds its ids in `SKEIN_RESOURCE_GPU` and the like.
       */
      readonly generic?: Readonly<Record<string, number | 'all'>>
    }
    /** The resource limit of each task. The `process` and `inline` drivers do not enforce it. */
    readonly limit?: {
      /** The CPU limit, such as 1.5. */
      readonly cpus?: number
      /** The memory limit, including swap. */
      readonly memoryBytes?: number
      /** The maximum number of processes and threads. */
      readonly pids?: number
    }
  }
  /** Driver-specific; passed through. */
  readonly options?: unknown
}

/** Gives a task a stored secret, under a name of its choice. */
export interface SecretUse extends FileAccess {
  /** The secret's name. */
  readonly secret: string
  /** The file name or map key under which a task finds the secret; in a container also a path. Default: the secret's name. */
  readonly target?: string
}

/** Gives a task the ACME certificate of a route as a file. */
export interface CertificateUse extends FileAccess {
  /** The `host` of a route with `tls: 'acme'`. The service's namespace must own every name in the certificate. */
  readonly host: string
  /** The file's name among the task's secrets; in a container also a path. Default: `HOST.pem`, with `_` in place of `*`. */
  readonly target?: string
}

/** Gives a task a stored config as a file. */
export interface ConfigUse extends FileAccess {
  /** The config's name. */
  readonly config: string
  /** The file path or map key under which a task finds the config. A leading slash is dropped. Default: the config's name. */
  readonly target?: string
}

/** Which nodes may run a service's tasks, and how the scheduler chooses among them. */
export interface Placement {
  /** `node.labels.zone == eu` and the like; all must hold. */
  readonly constraints?: readonly string[]
  /** `node.labels.zone`, …: spread evenly over the values, in order. */
  readonly spread?: readonly string[]
  /** At most this many tasks of the service on one node; 0 means no limit. */
  readonly maxPerNode?: number
  /** `binpack` fills the fullest node that has capacity, so that other nodes stay empty. Default 'spread'. */
  readonly strategy?: 'spread' | 'binpack'
  /** Names of services of the same namespace. Tasks run only on nodes that have a task of each, and follow when those move. */
  readonly with?: readonly string[]
  /** Names of services of the same namespace. No node runs tasks of both this service and one of those. */
  readonly apartFrom?: readonly string[]
  /** Moves running tasks to even the service out, as after a node has joined or returned. Default false. */
  readonly rebalance?: boolean
}

/** Whether, how soon and how often a task that has ended is replaced. */
export interface RestartPolicy {
  /** The condition under which a task that exits is replaced. A job's task that has succeeded is never replaced. Default 'any'. */
  readonly when?: 'any' | 'on-failure' | 'none'
  /** Milliseconds before the replacement may start, up to 365 days. Default 5,000. */
  readonly delayMs?: number
  /** Restarts per slot and spec version, up to 1,000; 0 means no limit. Default: 0, and 3 for a job without `windowMs`. */
  readonly attemptsMax?: number
  /** Only restarts within this many milliseconds count against `attemptsMax`; 0: all (default). */
  readonly windowMs?: number
}

/** What should run, how many times and where. The cluster keeps its tasks in line with it. */
export interface ServiceSpec {
  /** Unique in the cluster: 1 to 63 letters, digits, `-` and `_`, with a letter or digit first and last. */
  readonly name: string
  /** Key-value labels, by which lists can be filtered. */
  readonly labels?: Readonly<Record<string, string>>
  /**
   * Up to 262,144 characters that a client keeps with this version of the spec. skein never reads them, and a change replaces no
   * task. Viewers can read the note, so it must hold no secret.
   */
  readonly note?: string
  /** What each task of the service runs. */
  readonly task: TaskTemplate
  /**
   * How many tasks run, and whether they run continuously or as a job. Default: one replica. A service cannot change from one kind
   * of mode to another.
   */
  readonly mode?: ServiceMode
  /** Scales the number of replicas with the load. `mode.replicas` is then ignored. A change replaces no task. */
  readonly autoscale?: Autoscale
  /** Services that must be ready before the tasks of a new version start. At most 64. */
  readonly dependsOn?: readonly (string | Dependency)[]
  /** A command, such as a migration, that must succeed once before the tasks of a new version start. */
  readonly preDeploy?: PreDeploy
  /** Schedules snapshots (full copies) of the tasks' volumes, stored on another node. */
  readonly backup?: VolumeBackup
  /** How off-site backups read each mount. A mount without an entry uses the mode `pause`. A change replaces no task. */
  readonly backupModes?: readonly MountBackup[]
  /** Which nodes may run the tasks, and how the tasks spread over them. */
  readonly placement?: Placement
  /** The restart policy: when a task that has exited is replaced. */
  readonly restart?: RestartPolicy
  /** Each item is a port, or a short form of Compose such as '8080:80'. */
  readonly ports?: readonly (Port | string | number)[]
  /** The HTTP requests that every node passes to this service. */
  readonly routes?: readonly Route[]
  /**
   * Milliseconds for which open connections of any kind may delay the stop signal of a task. By default they have 30 s, but idle
   * connections delay nothing while no other task can serve. A change replaces no task.
   */
  readonly drainMs?: number
  /**
   * What the service's name resolves to on routed networks. `vip`, the default, is a virtual address with load balancing, retries
   * and draining. `dnsrr` gives the tasks' own addresses, which clustered servers need. A change replaces no task.
   */
  readonly endpointMode?: 'vip' | 'dnsrr'
  /**
   * Names a group of clustered software. The replicas of all services of a stack with this name are its members. Planned stops
   * take one member at a time, and only while the others work. A change replaces no task.
   */
  readonly group?: string
  /**
   * When capacity is scarce, pending tasks of a higher priority are placed first. From -1,000 to 1,000, and at most the ceiling of
   * the namespace. No running task is stopped for it. Default 0.
   */
  readonly priority?: number
  /** How a rolling update replaces the tasks with those of a new version. */
  readonly update?: UpdatePolicy
  /**
   * How a rollback replaces the tasks. Its order and times follow the `update` of the restored version, unless they are set
   * here.
   */
  readonly rollback?: RollbackPolicy
  /** How many tasks must keep running while others are stopped on purpose. */
  readonly availability?: AvailabilityBudget
}

/** A spec with every default filled in. Optional fields are absent where unused, and hold no `undefined`. */
export interface ResolvedServiceSpec {
  /** The service's name. */
  readonly name: string
  /** The service's labels. Empty if it has none. */
  readonly labels: Readonly<Record<string, string>>
  /** The service's ports, with their defaults. Absent if it has none. */
  readonly ports?: readonly ResolvedPort[]
  /** The service's HTTP routes, with their defaults. Absent if it has none. */
  readonly routes?: readonly ResolvedRoute[]
  /** Milliseconds for which open connections may delay a task's stop signal. Absent unless the spec sets it. */
  readonly drainMs?: number
  /** What each task runs. A driver receives this as `Assigned.spec`. */
  readonly task: ResolvedTask
  /** How many tasks run, and whether the service is a job. */
  readonly mode: ResolvedMode
  /** Which nodes may run the tasks, and how the tasks are spread over them. */
  readonly placement: Placement & Required<Pick<Placement, 'constraints' | 'spread' | 'maxPerNode'>>
  /** When a task that has exited is replaced. */
  readonly restart: RestartPolicy & Required<Pick<RestartPolicy, 'when' | 'delayMs' | 'attemptsMax' | 'windowMs'>>
  /** The groups of settings that its namespace must allow. Absent in `default`. */
  readonly groups?: readonly SettingGroup[]
  /** The spec as the user gave it. Only a replaced version has it. */
  readonly source?: ServiceSpec
}

/** A task template as a driver gets it. Fields that are not listed here are those of the template. */
export interface ResolvedTask
  extends Omit<
    TaskTemplate,
    'workingDir' | 'selfFenceAfterMs' | 'resources' | 'secrets' | 'certificates' | 'configs' | 'networks'
  > {
  /** The service's namespace. Absent in `default`. */
  readonly namespace?: string
  /** Tells the namespace from an earlier or later one of the same name. Absent in `default`. */
  readonly namespaceId?: string
  /** The name of the driver that runs the task. */
  readonly driver: string
  /** One for each port of the service, in the same order. */
  readonly ports?: readonly TaskPort[]
  /** The program and its arguments. Empty if the spec has none, as for a container that runs its image's command. */
  readonly command: readonly string[]
  /** The task's environment variables. Empty if it has none. */
  readonly env: Readonly<Record<string, string>>
  /** The task's working directory. Undefined if the spec leaves it to the driver or the image. */
  readonly workingDir: string | undefined
  /** The signal that asks the task to stop. Default `SIGTERM`. */
  readonly stopSignal: string
  /** The user set no stop signal, so the image's STOPSIGNAL takes precedence over the default. */
  readonly usesImageStopSignal?: true
  /** Milliseconds between the stop signal and SIGKILL. Default 10,000. */
  readonly stopGraceMs: number
  /** Milliseconds without a manager after which the node stops the task. Undefined if the task keeps running. */
  readonly selfFenceAfterMs: number | undefined
  /** What the scheduler reserves for the task. One CPU is 1e9 `cpuNanos`, and 0 means no reservation. */
  readonly reserve: { readonly cpuNanos: number; readonly memoryBytes: number; readonly generic?: GenericNeeds }
  /** The most CPU, memory and processes that the task may use. One CPU is 1e9 `cpuNanos`, and undefined means no limit. */
  readonly limit: { readonly cpuNanos: number | undefined; readonly memoryBytes: number | undefined; readonly pids?: number }
  /** The spec's `task.options`: settings that only the driver interprets. */
  readonly options: unknown
  /** The secrets and certificates that the task may read. `Assigned.secrets` has their values. */
  readonly secrets: readonly PayloadRef[]
  /** The configs that the task receives. `Assigned.configs` has their data. */
  readonly configs: readonly PayloadRef[]
  /** The networks that the task joins. There is always at least one. */
  readonly networks: readonly NetworkRef[]
}

/** The replicated record of a service. */
export interface Service extends InNamespace {
  readonly id: string
  /** The spec as the user gave it, without defaults. */
  readonly spec: ServiceSpec
  readonly previous: ServiceSpec | undefined
  /** Increases when the task template, placement or restart policy changes, and on `service.restart`. Scaling leaves it alone. */
  readonly specVersion: number
  readonly createdAtMs: number
  readonly updatedAtMs: number
  /** Raft index of the last change to the spec. A conditional update is compared against this version. */
  readonly version: number
  /** Set by `service.restart` of all tasks. Tasks of earlier spec versions are replaced even if their template is unchanged. */
  readonly restartedVersion?: number | undefined
  readonly ensured?: EnsureRecord | undefined
  /** The wall clock time at which the schedule last started a run. */
  readonly scheduledAtMs?: number | undefined
  /** The last spec version whose pre-deploy task succeeded. */
  readonly preDeployedVersion?: number | undefined
  /** The id of the job that ran that task. The job is removed, but nodes keep its output. */
  readonly preDeployJob?: string
  /** The dependencies have been satisfied for the current task template. */
  readonly hasPassed?: true
  /** The last spec version in which every task of a job or of a one-time service has completed. */
  readonly finishedVersion?: number
  /** The spec version whose finished work a restore has skipped. */
  readonly restoredVersion?: number
  /** The last spec version that a rollback or a restore wrote. `isSkipped`: the service does not run for it. */
  readonly reverted?: { readonly specVersion: number; readonly isSkipped: boolean }
  /** The log index at which one of its routes last received an ACME certificate. */
  readonly certifiedVersion?: number
  /** The latest rollout. Absent until the service is updated. */
  readonly rollout?: Rollout
  /** The versions that a rollback can restore, oldest first. */
  readonly kept?: readonly RetainedVersion[]
  /** The settings that were changed without creating a spec version. */
  readonly lasting?: readonly LastingChange[]
  /** The spec version during which the service was last scaled below level 6. A rollback to an earlier version keeps that scale. */
  readonly scaledVersion?: number
  /** The spec version that is "proven": the leader saw it run for `monitorMs`. Used where no rollout records that. */
  readonly provenVersion?: number
  /** A node could not observe a task of this spec version before the version was proven, at the latest at `atMs`. */
  readonly unobserved?: { readonly specVersion: number; readonly atMs: number }
  /** Tasks up to this spec version may have data in their image's own VOLUME. */
  readonly imageVolumesVersion?: number
  /** The VOLUME paths that this image declares. Recorded only with `imageVolumesVersion`. */
  readonly imagePaths?: { readonly image: string; readonly paths: readonly string[] }
  /** The latest runs of a job, oldest first. */
  readonly runs?: readonly RunRecord[]
  /** The last migration run that a stop or a failed release has cancelled. */
  readonly cancelled?: RunRecord
  /** When a run of the job last succeeded. */
  readonly succeededAtMs?: number
  readonly skipped?: SkippedRuns
  readonly rebalance?: RebalanceRecord
  readonly shortage?: Shortage
  /** Set while the spec has `autoscale`. */
  readonly autoscaled?: AutoscaleRecord
  /**
   * Set while a slot is parked, which means that it was scaled away but still has data. Lists all slots in the order in which
   * they are filled. Running slots come first, because a backup contains no tasks that would identify them.
   */
  readonly parked?: readonly ParkedSlot[]
  readonly portCheck?: PortCheck
  /** The handles of the moved tasks that have lately accepted a connection. */
  readonly arrived?: readonly number[]
  /** Set while a route, port or certificate is being handed over. */
  readonly served?: ServedOverrides
  /** Set while the service is stopped. */
  readonly stopped?: { readonly by: string; readonly atMs: number; readonly heldFor?: readonly string[] }
  /**
   * Set while a start waits for dependencies. With `changed`, it also waits until a new version may start, so that the old one
   * does not run.
   */
  readonly starting?: 'changed' | 'unchanged'
  /** When the service was last started after a stop. */
  readonly startedAtMs?: number
  /** How often its reusable containers were discarded. The count is part of the key that decides on reuse. */
  readonly discards?: number
  /** The service was created in Compose mode with container reuse. An older one may rely on a new container after a crash. */
  readonly keepsFailingContainers?: true
  /** When its containers were last discarded. */
  readonly discardedAtMs?: number
}

/**
 * The digests of a service's past specs. `services.ensure` skips these specs, so that an old instance of an app cannot undo a
 * newer one's update.
 */
export interface EnsureRecord {
  /** Oldest first. */
  readonly digests: readonly string[]
  /** The count in the last ensured spec. A service with another count has been scaled. */
  readonly replicas: number
}

/** True if the specs differ, but only in their labels, note, replicas or `autoscale`. */
export function isScaledOrRelabelled(was: ServiceSpec, spec: ServiceSpec): boolean {
  const rest = ({ labels: _labels, note: _note, mode: _mode, autoscale: _autoscale, ...others }: ServiceSpec) => others
  return !isDeepStrictEqual(was, spec) && isDeepStrictEqual(rest(was), rest(spec))
}

/** Undefined for global services and jobs. */
export function declaredReplicas({ mode }: ServiceSpec): number | undefined {
  if (mode === undefined) return 1
  return typeof mode === 'object' && 'replicas' in mode ? mode.replicas : undefined
}

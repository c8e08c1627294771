/**
 * The public `Service` type, with the state of its rollout (rolling update), canary, autoscaling or job. A slot is one replica,
 * such as `web.2`, and a task is one attempt to run it.
 */

import type { ScalingObstacle } from '../../model/spec/autoscale.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { VersionCounts } from '../../model/tasks/canary.js'
import type { RunState } from '../../model/tasks/job-run.js'
import type { Rebalance } from '../../model/tasks/rebalance.js'
import type { RolloutPhase } from '../../model/tasks/rollout.js'
import type { Shortage } from '../../model/tasks/shortage.js'
import type { ResolvedPort } from '../../model/traffic/port.js'
import type { Meta } from './objects.js'

/** A stored spec, with the present state of its tasks and its rollout. */
export interface Service extends Meta {
  /** The name in the spec. */
  readonly name: string
  /** The spec as it was given, without defaults. */
  readonly spec: ServiceSpec
  /** The ports of the spec with their defaults, and with the free ports that the cluster chose. */
  readonly ports?: readonly ResolvedPort[]
  /** The spec before the last update. */
  readonly previous?: ServiceSpec
  /** Only in the result of `create`, `ensure`, `update` and `replace`: what needs your attention. The client logs these too. */
  readonly warnings?: readonly string[]
  /** Absent until the service is updated. */
  readonly rollout?: Rollout
  /** The rollout in Swarm's words: updating, paused, completed, rollback_started, rollback_paused or rollback_completed. */
  readonly update?: { readonly state: string; readonly message: string }
  /** Increases when the task template, placement or restart policy changes, with a restart, and when failed tasks are retried. */
  readonly specVersion: number
  /** The desired number of slots. `running` counts those with a running task. */
  readonly desired: number
  /** The slots that have a running task. */
  readonly running: number
  /** The slots whose task has exited with 0, and is not restarted. Absent if there are none, and for a job. */
  readonly completed?: number
  /** A rollback or a restore has counted the run of this version as complete, because it had finished before. */
  readonly isRunSkipped?: boolean
  /** Only with a ready check: the running tasks that pass it. */
  readonly ready?: number
  /** The service has `autoscale.min: 0` and no replica. The next request or connection wakes it. */
  readonly asleep?: true
  /**
   * Set while the service is stopped: by whom, since when, and whether its version had run healthy. `desired` is then 0, and the
   * spec keeps the count.
   */
  readonly stopped?: { readonly by: string; readonly at: Date; readonly hasWorked?: true }
  /** The service's migration run or pre-deploy task was cancelled. It runs again only after a deploy or a restart. */
  readonly cancelled?: true
  /** Only with `spec.autoscale`. `desired` is the count that it has chosen. */
  readonly scaling?: Scaling
  /** The latest rebalance. Absent before the first. */
  readonly rebalance?: Rebalance
  /** Set while tasks are pending that an additional node could run. */
  readonly shortage?: Shortage
  /** Only for a job: its runs. */
  readonly job?: JobStatus
  /** Set while a dependency or the pre-deploy task keeps the current version from starting. */
  readonly gate?: {
    /**
     * `waiting`: the version should start by itself. `stuck`: no progress is expected. `failed`: what it waits for has failed.
     */
    readonly state: 'waiting' | 'stuck' | 'failed'
    /** The id of the task whose failure blocks the version. Only in the state `failed`. */
    readonly failedTask?: string
    /** The name of a service whose manual canary must be promoted first. */
    readonly canaryOf?: string
    /** The name of a migration whose previous run must finish first. */
    readonly previousRunOf?: string
  }
  /** Set while the current version runs behind a route, and has accepted no connection yet. `failed`: its deadline is over. */
  readonly portCheck?: { readonly state: 'waiting' | 'failed'; readonly task?: string }
  /** Names two nodes that cannot reach each other on a routed network of this service. A deploy does not finish meanwhile. */
  readonly networkProblem?: string
  /** Why the current version has no tasks or accepts no connection, why a task is not ready, or why the job failed. */
  readonly why?: string
}

/** The latest decision about the count of a service with `autoscale`. */
export interface Scaling {
  /** When the count last changed. */
  readonly changedAt: Date
  /** Why it changed, with the metrics. */
  readonly reason: string
  /** Set while the service cannot follow its load. */
  readonly obstacle?: ScalingObstacle
}

/** The latest change of a service to another version. */
export interface Rollout {
  /** The version with which the rollout began. A retry of failed tasks raises only the service's `specVersion`. */
  readonly specVersion: number
  /** `pending`: the service has no replicas, or is stopped. The rollout goes on when it gets a task. */
  readonly phase: RolloutPhase | 'pending'
  /** Slots that have run the version for `monitorMs`. */
  readonly done: number
  /** Slots in which the version has failed. */
  readonly failed: number
  /** The number of slots. */
  readonly total: number
  /** When the rollout began. */
  readonly startedAt: Date
  /** Absent until the rollout has ended. */
  readonly endedAt?: Date
  /** The rollout fails at this time unless it makes progress. */
  readonly deadline?: Date
  /** What the rollout waits for, why it is paused, or why it rolls back. */
  readonly reason: string
  /** The id of the task that paused the rollout or caused its rollback. */
  readonly failedTask?: string
  /** Set for a rollback: the abandoned and the restored spec version. */
  readonly rollback?: { readonly from: number; readonly to: number; readonly isAutomatic: boolean }
  /** Set for a restart: the spec version whose tasks it replaces with equal ones. */
  readonly restartOf?: number
  /** The newest replaced spec version that had run healthy. */
  readonly lastGoodVersion?: number
  /** The spec of that version, while the rollout is paused or its canary has not been promoted. `services.run` uses it. */
  readonly servingSpec?: ServiceSpec
  /** A line for each access rule of a route that the rollback removed or changed. Absent if none, and after the next write. */
  readonly warnings?: readonly string[]
  /** A rollback has restored a version that had already finished, and does not run it again. The newer version's output stays. */
  readonly isRunSkipped?: boolean
  /** Set if the rollout began with a canary. The phase stays `updating` until the rollout has ended. */
  readonly canary?: Canary
  /** The service was deployed or scaled after its rollback, so `converge` no longer reports the rollback. */
  readonly isDismissed?: boolean
}

/** The canary of a rollout. `spec.update.canary` has its settings. */
export interface Canary {
  /** `watching`: a timed canary serves. `waiting`: a manual canary serves, and waits for `promoteRollout` or `abortRollout`. */
  readonly state: 'starting' | 'watching' | 'waiting' | 'promoted'
  /** When a timed canary is promoted. Set in the state `watching`. */
  readonly promoteAt?: Date
  /** The requests by route so far. Only `services.get` on the leader has them, and only until the canary ends. */
  readonly counts?: VersionCounts
  /** Why the canary was promoted, with the numbers of requests. */
  readonly reason?: string
}

/** The current or last run of a job. */
export interface JobStatus {
  /** `scheduled`: the first run is still to come. `stopped`: the run was cancelled, and continues when the job is started. */
  readonly state: 'scheduled' | 'running' | 'succeeded' | 'failed' | 'stopped'
  /** Tasks that have succeeded, of the service's `desired`. */
  readonly completed: number
  /** Set once the run has ended. See `JobExit`. */
  readonly exitCode?: number
  /** The last ten runs, newest first. Absent before the first run, and for a one-off job without a deadline. */
  readonly runs?: readonly PastRun[]
  /** When a run last succeeded. */
  readonly lastSuccessAt?: Date
  /** The next time of the schedule. Absent while the schedule is suspended. */
  readonly nextRunAt?: Date
  /** The latest times of the schedule that got no run. */
  readonly lastSkipped?: { readonly from: Date; readonly to: Date; readonly why: string }
}

/** When a run of a job's service began, and how it ended. */
export interface PastRun {
  /** The `specVersion` of the run's tasks. */
  readonly specVersion: number
  /** `timed-out`: the run reached `mode.deadlineMs`. `stopped`: another run took its place, or the job was stopped. */
  readonly state: RunState
  /** When the run began. */
  readonly startedAt: Date
  /** Absent while the run is under way. */
  readonly endedAt?: Date
  /** The time of the schedule that the run serves. Absent if a person or a deploy started the run. */
  readonly scheduledFor?: Date
  /** Why the run did not succeed. */
  readonly why?: string
  /** See `JobExit`. */
  readonly exitCode?: number
}

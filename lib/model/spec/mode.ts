/** How many tasks a service has, and whether they keep running or run to completion. */

/** Every form has `replicas`, so that `spec.mode?.replicas` compiles without narrowing. */
export type ServiceMode =
  | {
      /** The number of tasks to keep running. A mode has either this field or `job`. */
      readonly replicas: number
      readonly job?: never
      readonly schedule?: never
      readonly deadlineMs?: never
      readonly skipOnRollback?: never
    }
  /** One task on every node that meets the constraints. */
  | ('global' & {
      readonly replicas?: never
      readonly job?: never
      readonly schedule?: never
      readonly deadlineMs?: never
      readonly skipOnRollback?: never
    })
  /** Tasks that run until they succeed: a number of them, or one on every node. */
  | {
      /** Makes the service a job, whose tasks run until they succeed. With 'global', one task runs on every node. */
      readonly job: JobSize | 'global'
      /** Only for a job: starts a run at each time of a cron expression. */
      readonly schedule?: Schedule
      /** Milliseconds from the start of a run after which its tasks are stopped and the run fails. Default: no limit. */
      readonly deadlineMs?: number
      /** Only for a job: a stack rollback does not run it again if that version has finished before. Default true. */
      readonly skipOnRollback?: boolean
      readonly replicas?: never
    }

/** How many tasks of a job must succeed, and how many run at once. */
export interface JobSize {
  /** Tasks that must succeed. Default: `parallel`. */
  readonly completions?: number
  /** Tasks that may run at once. Default 1. */
  readonly parallel?: number
}

/** The times at which a job's service runs, and what happens when runs would overlap. */
export interface Schedule {
  /** Five fields, six with seconds first, or a name such as `@daily`. */
  readonly cron: string
  /** An IANA name. Default 'UTC'. */
  readonly timezone?: string
  /** What happens when a run is due before the previous run has finished. Default 'skip'. */
  readonly overlap?: 'skip' | 'replace'
  /** With true, the schedule starts no run. A run under way continues. */
  readonly suspended?: boolean
}

/** A job's schedule with its defaults filled in. */
export type ResolvedSchedule = Schedule & Required<Pick<Schedule, 'timezone' | 'overlap'>>

/** A service's mode with its defaults filled in. */
export interface ResolvedMode {
  /** The number of slots: replicas, or a job's completions. 0 with `isGlobal`, where the nodes decide. */
  readonly replicas: number
  /** Set if one task runs on every eligible node. */
  readonly isGlobal?: true
  /** Set for a job. `parallel` is the number of its tasks that may run at once. */
  readonly job?: { readonly parallel: number }
  /** When a scheduled job runs. Absent for other services. */
  readonly schedule?: ResolvedSchedule
  /** Milliseconds after which a job's run is stopped and fails. Absent if there is no limit. */
  readonly deadlineMs?: number
}

export type ModeName = 'replicated' | 'global' | 'replicated-job' | 'global-job'

/** Most replicas, and highest slot number, of one service. */
export const replicasMax = 100_000

/** Swarm's name for a mode. */
export function modeName(mode: ServiceMode | undefined): ModeName {
  if (typeof mode === 'string') return 'global'
  if (mode?.job === undefined) return 'replicated'
  return mode.job === 'global' ? 'global-job' : 'replicated-job'
}

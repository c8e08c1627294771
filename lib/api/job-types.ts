/** The public types of jobs. */
import type { RunState } from '../model/job-run.js'
import type { ServiceSpec } from '../model/service.js'
import type { Call, LogLine } from './types.js'

/** A service spec whose name is optional. By default the job is one task that is not retried. */
export type JobSpec = Omit<ServiceSpec, 'name'> & { readonly name?: string }

export interface JobRunOptions extends Call {
  /** The task's `SKEIN_PAYLOAD`: text as it is, other data as JSON. At most 64 KiB. */
  readonly payload?: unknown
}

export interface JobExit {
  readonly type: 'exit'
  /** 0 if all tasks succeeded. Otherwise the failed task's exit code, or 1 if it has none. */
  readonly exitCode: number
  readonly why: string
}

export type JobEvent = ({ readonly type: 'output' } & LogLine) | JobExit

/** Yields the output, then the exit. Leaving the loop early, or aborting while reading, stops and removes the job. */
export interface JobRun extends AsyncIterable<JobEvent> {
  /** The id and name of the job's service. */
  readonly id: string
  readonly name: string
  /** Discards the unread output and resolves with the exit. */
  wait(): Promise<JobExit>
}

export interface Jobs {
  /**
   * Starts a job that is removed after its end. Iterate over the result, or await it for the created job.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_ABORTED; ERR_SKEIN_NOT_FOUND if the job is removed meanwhile
   */
  run(spec: JobSpec, o?: JobRunOptions): Promise<JobRun> & AsyncIterable<JobEvent>
}

/** The current or last run of a job. */
export interface JobStatus {
  /** `scheduled`: the first run is still to come. */
  readonly state: 'scheduled' | 'running' | 'succeeded' | 'failed'
  /** Tasks that have succeeded, of the service's `desired`. */
  readonly completed: number
  /** Set once the run has ended. See `JobExit`. */
  readonly exitCode?: number
  /** The last ten runs, newest first. Absent before the first run, and for a one-off job without a deadline. */
  readonly runs?: readonly PastRun[]
  readonly lastSuccessAt?: Date
  /** The next time of the schedule. Absent while the schedule is suspended. */
  readonly nextRunAt?: Date
  /** The latest times of the schedule that got no run. */
  readonly lastSkipped?: { readonly from: Date; readonly to: Date; readonly why: string }
}

export interface PastRun {
  /** The `specVersion` of the run's tasks. */
  readonly specVersion: number
  /** `timed-out`: the run reached `mode.deadlineMs`. `stopped`: another run took its place. */
  readonly state: RunState
  readonly startedAt: Date
  readonly endedAt?: Date
  /** The time of the schedule that the run serves. Absent if a person or a deploy started the run. */
  readonly scheduledFor?: Date
  /** Why the run did not succeed. */
  readonly why?: string
  readonly exitCode?: number
}

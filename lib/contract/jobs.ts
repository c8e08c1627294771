/** The public types of jobs. */
import type { ServiceSpec } from '../model/service.js'
import type { Call } from './call.js'
import type { LogLine } from './logs.js'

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

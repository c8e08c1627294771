/** The public types of jobs. */
import type { ServiceSpec } from '../../model/spec/service.js'
import type { Call } from './call.js'
import type { LogLine } from './insight/logs.js'

/** A service spec whose name is optional. By default the job is one task that is not retried. */
export type JobSpec = Omit<ServiceSpec, 'name'> & { readonly name?: string | undefined }

/** The options of a call, and the input that `jobs.run` hands to the task. */
export interface JobRunOptions extends Call {
  /** The task's `SKEIN_PAYLOAD`: text as it is, other data as JSON. At most 64 KiB. */
  readonly payload?: unknown
}

/** The last event of a run, which says how its task ended. */
export interface JobExit {
  /** Tells the exit from a line of output. */
  readonly type: 'exit'
  /** 0 if all tasks succeeded. Otherwise the failed task's exit code, or 1 if it has none. */
  readonly exitCode: number
  /** How the job ended, for a person to read. */
  readonly why: string
}

/** What a run of `jobs.run` yields: lines of output, and then its exit. */
export type JobEvent = ({ readonly type: 'output' } & LogLine) | JobExit

/** Yields the output, then the exit. Leaving the loop early, or aborting while reading, stops and removes the job. */
export interface JobRun extends AsyncIterable<JobEvent> {
  /** The id and name of the job's service. */
  readonly id: string
  /** The name in the spec, or a generated name. */
  readonly name: string
  /** Discards the unread output and resolves with the exit. */
  wait(): Promise<JobExit>
}

/** `cluster.jobs`: runs a task once, and streams its output. */
export interface Jobs {
  /**
   * Starts a job that is removed after its end. Iterate over the result, or await it for the created job.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_ABORTED; ERR_SKEIN_NOT_FOUND if the job is removed meanwhile
   * @example
   * for await (const event of cluster.jobs.run({ task: { image: 'alpine', command: ['echo', 'hello'] } })) {
   *   console.log(event.type === 'output' ? event.text : `exit code ${event.exitCode}`)
   * }
   */
  run(spec: JobSpec, o?: JobRunOptions): Promise<JobRun> & AsyncIterable<JobEvent>
}

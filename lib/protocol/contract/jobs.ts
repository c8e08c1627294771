/**
 * The public types of `jobs.run` and `stacks.run`, which run a task to completion and stream its output. These jobs are services,
 * and are unrelated to the jobs of a queue.
 */
import type { ServiceSpec } from '../../model/spec/service.js'
import type { StackMode } from '../../model/stacks/stack-mode.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'
import type { Call } from './call.js'
import type { LogLine } from './insight/logs.js'
import type { TaskExecOptions } from './tasks.js'

/** A service spec whose name is optional. By default the job is one task that is not retried. */
export type JobSpec = Omit<ServiceSpec, 'name'> & { readonly name?: string | undefined }

/**
 * With any of these, the job's one task is attached to the caller. It starts when you read the run, and is stopped if the
 * connection breaks. Its output is not logged.
 */
export interface JobStreams {
  /** Standard input, and new sizes of the terminal. If it throws, the task is stopped before it sees the end of its input. */
  readonly input?: TaskExecOptions['input'] | undefined
  /** Runs the task on a terminal of this size. All output then counts as stdout. */
  readonly terminal?: ExecOptions['terminal'] | undefined
  /** Receives the exact bytes of the output, and the run then yields only its exit. A returned promise slows the task down. */
  readonly onOutput?: ExecOptions['onOutput'] | undefined
}

/** The options of a call, and the input that `jobs.run` hands to the task. */
export interface JobRunOptions extends Call, JobStreams {
  /** The task's `SKEIN_PAYLOAD`: text as it is, other data as JSON. At most 64 KiB. */
  readonly payload?: unknown
}

/** How the task of `stacks.run` differs from those of its service. */
export interface StackRunSettings {
  /** Whether the file gets Swarm's or Compose's defaults, as in a deploy. */
  readonly mode?: StackMode | undefined
  /** With false, does not start the services that this one depends on. Default true. */
  readonly dependencies?: boolean | undefined
  /** Variables that win over the service's own. */
  readonly env?: Readonly<Record<string, string>> | undefined
  /** Replaces the entrypoint of the service and the image, and drops their commands. An empty list removes it. */
  readonly entrypoint?: readonly string[] | undefined
  /** For a container: `name`, `uid` or `uid:gid`. */
  readonly user?: string | undefined
  /** An absolute directory in which the command starts. */
  readonly workingDir?: string | undefined
  /** More mounts, each as `[SOURCE:]TARGET[:ro]`. A relative path works only on the node that runs the command. */
  readonly volumes?: readonly string[] | undefined
  /** Where a relative path of `volumes` starts. Default: the working directory. */
  readonly cwd?: string | undefined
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
  /** The id of the job's service. */
  readonly id: string
  /** The name of the job's service: the spec's name (default `job`), followed by `-run-` and a random suffix. */
  readonly name: string
  /**
   * Discards the unread output and resolves with the exit. By default there is no deadline.
   * @throws ERR_SKEIN_TIMEOUT after `deadlineMs`, ERR_SKEIN_ABORTED for `signal`. The job continues, and you can wait again.
   */
  wait(o?: Call): Promise<JobExit>
}

/** `cluster.jobs`: runs a task once, and streams its output. */
export interface Jobs {
  /**
   * Starts a job that is removed after its end. Iterate over the result, or await it for the created job.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_NOT_ALLOWED, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_NOT_FOUND
   *   (something in the spec is missing, or the job is removed meanwhile), and the common errors listed under `Call`
   * @example
   * for await (const event of cluster.jobs.run({ task: { image: 'alpine', command: ['echo', 'hello'] } })) {
   *   console.log(event.type === 'output' ? event.text : `exit code ${event.exitCode}`)
   * }
   */
  run(spec: JobSpec, o?: JobRunOptions): Promise<JobRun> & AsyncIterable<JobEvent>
}

/** The public types of `skein/queue`. */

import type { SkeinError } from '../../base/errors.js'
import type { QueueJobState } from '../../model/apps/queue.js'
import type { WarningOptions } from '../../model/warning.js'
import type { QueueScheduleFilter, QueueSchedulePage } from '../../protocol/contract/apps/job-schedules.js'
import type { KeyCheck } from '../../protocol/contract/apps/kv.js'
import type {
  QueueEvent,
  QueueJob,
  QueueJobFilter,
  QueueJobPage,
  QueuePurge,
  QueueSettings,
  QueueStatus,
} from '../../protocol/contract/apps/queues.js'
import type { SubscribeOptions, Subscription } from '../../protocol/contract/apps/topics.js'
import type { Call } from '../../protocol/contract/call.js'

/** The abort signal, timeout and request id of a call that adds jobs. */
export interface QueueCall extends WarningOptions {
  /** Ends the call with ERR_SKEIN_ABORTED. A job that was sent may still be added. */
  readonly signal?: AbortSignal | undefined
  /** Milliseconds from now that the call may take. Default 10,000. */
  readonly deadlineMs?: number | undefined
  /** Makes the call safe to repeat. A job without `id` takes its id from this. */
  readonly requestId?: string | undefined
}

/** Default options for the jobs that a queue object adds. Each job can override them. */
export interface JobDefaults {
  /** Among the waiting jobs, a higher priority runs first. May be negative. Default 0. */
  readonly priority?: number | undefined
  /** The job is dead after this many failed attempts. Default 5. */
  readonly attemptsMax?: number | undefined
  /** Milliseconds before the first retry. Later retries use exponential backoff. Default 1,000. */
  readonly backoffMs?: number | undefined
  /** The longest delay before a retry, in milliseconds. Default: an hour, or `backoffMs` if that is longer. */
  readonly backoffMaxMs?: number | undefined
  /** Milliseconds after which an attempt is aborted and counts as failed. Default: no limit. */
  readonly timeoutMs?: number | undefined
}

/** Names a job. `add` and `prepare` return one. */
export interface JobRef {
  /** The name of the job's queue. */
  readonly queue: string
  /** The job's id: the one that you passed, or a generated one. */
  readonly id: string
}

/** The jobs that a job waits for. */
export interface WaitOptions {
  /**
   * The job stays `blocked` until these jobs have completed. They may be in any queue of the namespace, and a string is an id in
   * the job's own queue. Prepared jobs are added in the same atomic write.
   */
  readonly after?: readonly (JobRef | string)[] | undefined
  /** The job also runs if jobs in `after` are dead or cancelled. Its handler's `outcomes` shows which. Default false. */
  readonly ignoreFailures?: boolean | undefined
}

/** When a postponed job runs again, and what it saves for that run. */
export interface RetryLaterOptions extends WaitOptions {
  /** The job runs no earlier than this many milliseconds from now. At most a year. A negative delay means now. */
  readonly delayMs?: number | undefined
  /** Replaces the job's data, for example to name its next step. */
  readonly data?: unknown
  /** An error to store in the job's `errors`. It does not count as a failure. */
  readonly cause?: unknown
}

/** How a dependency has ended, in the form of `Promise.allSettled`. `reason` is the error that `Queue.result` would throw. */
export type JobOutcome<Result = unknown> = JobRef &
  ({ readonly status: 'fulfilled'; readonly value: Result } | { readonly status: 'rejected'; readonly reason: SkeinError })

/** Makes `replace: true` without an `id` a type error. */
export type ReplaceRule<Replace> = [Replace] extends [true]
  ? { readonly id: string } | { readonly replace?: undefined }
  : { readonly replace?: Replace }

/** Makes a schedule without `cron` and `everyMs` a type error. */
export type TimingRule<Cron, EveryMs> = [Cron | EveryMs] extends [never]
  ? { readonly cron: string } | { readonly everyMs: number }
  : { readonly cron?: Cron; readonly everyMs?: EveryMs }

/** The id, delay, group and dependencies of one job, and its changes to the queue's defaults. */
export interface JobOptions extends JobDefaults, WaitOptions {
  /** While a job with this id is kept, adding another changes nothing. Default: a new id. */
  readonly id?: string | undefined
  /** This job takes the place of the job with its `id`, in any state. A running handler is aborted, and ends first. */
  readonly replace?: boolean | undefined
  /** The job starts no earlier than this many milliseconds from now. At most a year. A negative delay means now. */
  readonly delayMs?: number | undefined
  /** The jobs of one group run one at a time, in the order in which they were added. Groups take turns. */
  readonly group?: string | undefined
}

/** A put, increment or delete in the key-value store that commits atomically with a job. */
export type JobWrite =
  | { readonly key: string; readonly value: Uint8Array | string; readonly ttlMs?: number | undefined }
  | { readonly key: string; readonly increment: number; readonly ttlMs?: number | undefined }
  | { readonly key: string; readonly delete: true }

/** Changes of `kv` that commit together with adding. They are skipped if the call adds no new job. */
export interface JobKeys {
  /** Conditions on keys. If one fails, nothing is added or written. */
  readonly checks?: readonly KeyCheck[] | undefined
  /** Writes to the key-value store, applied in order. */
  readonly writes?: readonly JobWrite[] | undefined
}

/** All that `Queue.add` takes: the job's settings, the keys that go with it, and the limits of the call. */
export interface AddOptions extends JobOptions, JobKeys, QueueCall {}

/** Limits the wait for a job's result. The job itself is not affected. */
export interface ResultOptions {
  /** Ends the wait with ERR_SKEIN_ABORTED. The job goes on. */
  readonly signal?: AbortSignal | undefined
  /** Ends the wait with ERR_SKEIN_TIMEOUT. Default: no limit. */
  readonly deadlineMs?: number | undefined
}

/** The id of a job that a queue has accepted, and a way to wait for its result. */
export interface AddedJob<Result = unknown> extends JobRef {
  /** False if a job with this id already existed, in which case that job is unchanged. */
  readonly isNew: boolean
  /** The state of that job, if `isNew` is false. A `dead` or `cancelled` one never runs; use `replace`. */
  readonly existingState?: QueueJobState
  /**
   * Waits until this job has finished, and resolves with what its handler returned, even if a later job has reused its id. If the
   * job is replaced before it finishes, waits for the replacement. See `Queue.result` for the errors.
   */
  result(o?: ResultOptions): Promise<Result>
}

/** When a schedule adds its jobs, and with which options. Give either `cron` or `everyMs`. */
export interface ScheduleOptions extends Call {
  /** Five fields like `30 3 * * MON`, six with seconds first, or a name like `@daily`. */
  readonly cron?: string | undefined
  /** The time zone of `cron`, such as `Europe/Berlin`. Default `UTC`. */
  readonly timezone?: string | undefined
  /** The interval, from a second to a year. The first job is due one interval from now. */
  readonly everyMs?: number | undefined
  /** The schedule finishes after it has added this many jobs. Default: no limit. */
  readonly runsMax?: number | undefined
  /** The options of each job. Default: the defaults of the queue object. */
  readonly job?: (JobDefaults & Pick<JobOptions, 'group'>) | undefined
}

/** A schedule that a queue has stored. */
export interface AddedSchedule {
  /** The id that you passed to `schedule`. */
  readonly id: string
  /** False if a schedule with this id was updated. */
  readonly isNew: boolean
  /** When its next job is due. Absent if it has finished. */
  readonly nextAt?: Date
}

/** The context of the tracing channel `skein.queue.add`, for one call of `add` or `addMany`. */
export interface AddTrace {
  /** The queue's name. */
  readonly queue: string
  /** Undefined unless the queue was made from `namespace(name)`. */
  readonly namespace: string | undefined
  /** The data and the options of each job, as the app passed them. */
  readonly jobs: readonly (JobOptions & { readonly data: unknown })[]
  /** Node sets this once the call has resolved. */
  readonly result?: AddedJob | readonly AddedJob[]
  /** Node sets this once the call has rejected. */
  readonly error?: unknown
}

/** The context of the tracing channel `skein.queue.attempt`, for one call of a handler. */
export interface AttemptTrace extends Pick<Job, 'id' | 'data' | 'attempt' | 'group'>, Pick<AddTrace, 'queue' | 'namespace'> {
  /** Node sets this once the handler has returned. */
  readonly result?: unknown
  /** Node sets this once the handler has thrown. */
  readonly error?: unknown
}

/** One attempt, as its handler sees it. */
export interface Job<Data = unknown> {
  /** The same in every attempt, so it serves as an idempotency key for other systems. */
  readonly id: string
  /** The data that was passed to `add`, or to the last `RetryLaterError` that had some. */
  readonly data: Data
  /** The number of this attempt, starting at 1. Every run counts, and `retry` starts again at 1. */
  readonly attempt: number
  /** The job's group. Undefined if it has none. */
  readonly group: string | undefined
  /**
   * Aborts when the job is cancelled or replaced, and before it can go to another worker. Once the handler has noticed the abort,
   * returning no longer completes the job.
   */
  readonly signal: AbortSignal
  /**
   * Stages changes of `kv`. They commit together with the job's completion, or with its `RetryLaterError`. If a check fails
   * then, the attempt has failed. Several calls add up.
   */
  readonly commit: (checks: readonly KeyCheck[], writes: readonly JobWrite[]) => void
  /**
   * Reads the results of the job's dependencies, in the order of `after`. With a queue, it reads only those in that queue, and
   * they have its result type.
   * @throws as `Queue.result` for the first dependency that has no result
   */
  readonly results: <Result = unknown>(of?: Pick<Queue<never, Result>, 'name' | 'result'>) => Promise<Result[]>
  /** Like `results`, but also lists the dependencies that are dead or cancelled, each with its queue and id. */
  readonly outcomes: <Result = unknown>(of?: Pick<Queue<never, Result>, 'name' | 'result'>) => Promise<JobOutcome<Result>[]>
  /** Reports the attempt's progress, as a value of at most 4 KiB. Any other value is dropped with a warning. */
  readonly progress: (value: unknown) => void
  /** Adds a line to the job's log, which keeps its newest 16 KiB. */
  readonly log: (line: string) => void
}

/** An attempt that has failed, as `onFailed` sees it. */
export interface FailedJob<Data = unknown> extends Pick<Job<Data>, 'id' | 'data' | 'attempt' | 'group'> {
  /** True if no retry follows. */
  readonly isDead: boolean
}

/** How many jobs a worker runs at once, under which lease, and how it stops and reports failures. */
export interface WorkOptions<Data = unknown> {
  /** The most jobs that this worker runs at once. Default 1. */
  readonly concurrency?: number | undefined
  /**
   * How many further jobs this worker holds, so that it can start the next without a round trip. From 0 to 1,000, default 0. It
   * speeds up a backlog of short jobs, but a crash can repeat that many more finished jobs. A queue with `concurrencyMax` or
   * `rateMax` ignores it.
   */
  readonly prefetch?: number | undefined
  /**
   * Milliseconds after which an unresponsive worker loses its jobs. Default 10,000, and longer after a handler has blocked the
   * event loop.
   */
  readonly leaseMs?: number | undefined
  /** Milliseconds that running jobs get to finish when the worker, the peer or the client stops. Default 30,000. */
  readonly stopMs?: number | undefined
  /** Called after each attempt of this worker that threw, ran out of time, or had its commit refused. A stop awaits it. */
  readonly onFailed?: ((error: Error, job: FailedJob<Data>) => unknown) | undefined
}

/** Takes jobs from a queue and runs them in this process, until it is stopped. */
export interface QueueWorker extends AsyncDisposable {
  /**
   * Takes no more jobs, and lets the running ones finish within `timeoutMs` (default: `stopMs`). The rest are aborted and wait
   * for another worker, which costs them no attempt.
   */
  stop(o?: { readonly timeoutMs?: number | undefined }): Promise<void>
}

/** An app's handle for adding jobs under one name, and for working on them. */
export interface Queue<Data = unknown, Result = unknown> {
  /** The same name means the same queue on every peer and client of a namespace. */
  readonly name: string
  /**
   * Adds a job, and resolves once a majority of managers has stored it. Jobs added through one queue object keep the order of the
   * calls.
   * @throws ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_VERSION_CONFLICT if one of `checks` fails, ERR_SKEIN_NOT_FOUND
   *   for a missing job in `after`, ERR_SKEIN_PRECONDITION for a cycle, and the common errors listed under `Call`
   * @example
   * import { createQueue } from 'skein/queue'
   *
   * const mail = createQueue<{ to: string }>(cluster, 'mail')
   * await mail.add({ to: 'user@example.com' }, { id: 'welcome/42', delayMs: 60_000 })
   */
  add<Replace extends boolean | undefined = undefined>(
    data: Data,
    o?: AddOptions & ReplaceRule<Replace>,
  ): Promise<AddedJob<Result>>
  /**
   * Adds up to 1,000 jobs and 1.25 MiB atomically. A longer list is split into batches of that size, and cannot have `checks`,
   * `writes` or `after`. If a batch fails, the earlier batches stay in the queue.
   * @throws ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_VERSION_CONFLICT if one of `checks` fails, ERR_SKEIN_NOT_FOUND
   *   for a missing job in `after`, ERR_SKEIN_PRECONDITION for a cycle, and the common errors listed under `Call`
   * @example
   * import { createQueue } from 'skein/queue'
   *
   * const mail = createQueue<{ to: string }>(cluster, 'mail')
   * await mail.addMany([{ data: { to: 'ada@example.com' } }, { data: { to: 'bob@example.com' }, priority: 1 }])
   */
  addMany<Replace extends boolean | undefined = undefined>(
    jobs: readonly (JobOptions & { readonly data: Data } & ReplaceRule<Replace>)[],
    o?: JobKeys & QueueCall,
  ): Promise<AddedJob<Result>[]>
  /**
   * Describes a job without adding it. List it in `after`, and it is added in one atomic write with the job that waits for it.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE
   * @example
   * import { createQueue } from 'skein/queue'
   *
   * const [charges, mail] = [createQueue<number>(cluster, 'charges'), createQueue<string>(cluster, 'mail')]
   * await mail.add('receipt for order 7', { after: [charges.prepare(7)] })
   */
  prepare(data: Data, o?: Omit<JobOptions, 'replace'>): JobRef
  /**
   * Waits until the job has finished, and resolves with what its handler returned.
   * @throws ERR_SKEIN_JOB_FAILED if the job is dead, ERR_SKEIN_JOB_CANCELLED, ERR_SKEIN_NOT_FOUND if it does not exist or is no
   *   longer retained, ERR_SKEIN_PRECONDITION if it completed but its result was not stored, ERR_SKEIN_TIMEOUT after `deadlineMs`,
   *   ERR_SKEIN_ABORTED, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STOPPED
   * @example
   * import { createQueue } from 'skein/queue'
   *
   * const reports = createQueue<{ month: string }, string>(cluster, 'reports')
   * const { id } = await reports.add({ month: '2026-12' })
   * console.log(await reports.result(id, { deadlineMs: 60_000 }))
   */
  result(id: string, o?: ResultOptions): Promise<Result>
  /**
   * Starts a worker that runs jobs in this process until the worker, the peer or the client stops. If the handler throws, the
   * attempt fails and the job is retried, up to `attemptsMax` attempts.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STOPPED. The handler's errors go to `onFailed` instead
   * @example
   * import { createQueue } from 'skein/queue'
   *
   * const pings = createQueue<{ url: string }, number>(cluster, 'pings')
   * const worker = pings.work(async ({ data, signal }) => (await fetch(data.url, { signal })).status, { concurrency: 10 })
   * process.once('SIGTERM', () => worker.stop())
   */
  work(handler: (job: Job<Data>) => Result | Promise<Result>, o?: WorkOptions<Data>): QueueWorker
  /** Reads the queue's job counts and settings. */
  status(o?: Call): Promise<QueueStatus>
  /** Reads a job with its data and result. Resolves with undefined if it does not exist or is no longer retained. */
  get(id: string, o?: Call): Promise<QueueJob<Data, Result> | undefined>
  /** Lists a page of jobs, without their data. */
  list(o?: Call & QueueJobFilter): Promise<QueueJobPage>
  /**
   * Cancels a job, and aborts its handler if it is running. Resolves with false if the job has finished or does not exist. With
   * `force`, the next job of its group may start while the handler is still running.
   */
  cancel(id: string, o?: Call & { readonly force?: boolean | undefined }): Promise<boolean>
  /**
   * Ends a job's delay or backoff, so that it starts as soon as its group, a pause and the queue's limits allow. Resolves with
   * false if the job has no delay left, is reserved for a blocked worker, or is not kept.
   */
  promote(id: string, o?: Call): Promise<boolean>
  /** Deletes a job, which frees its id. Resolves with false if the job is active, has dependents or does not exist. */
  remove(id: string, o?: Call): Promise<boolean>
  /**
   * Requeues dead jobs with a fresh set of attempts, by default all of them. `ids` may also name cancelled jobs that others wait
   * for. Resolves with the number of jobs.
   */
  retry(o?: Call & { readonly ids?: readonly string[] | undefined }): Promise<number>
  /** Deletes jobs, by default the finished ones. Resolves with the number of jobs. */
  purge(o?: Call & QueuePurge): Promise<number>
  /** Pauses the queue on all workers. Active jobs continue, and jobs can still be added. */
  pause(o?: Call): Promise<void>
  /** Resumes a paused queue. */
  resume(o?: Call): Promise<void>
  /** Changes the given settings for the whole cluster. */
  configure(settings: QueueSettings, o?: Call): Promise<void>
  /**
   * Stores a schedule, which adds a job with this data at each of its times until it is removed. Repeating the call updates the
   * schedule, and keeps its next time unless the timing has changed. A finished schedule stays finished, with a warning.
   * @throws ERR_SKEIN_INVALID_OPTION (such as a bad cron expression), ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA,
   *   and the common errors listed under `Call`
   * @example
   * import { createQueue } from 'skein/queue'
   *
   * const reports = createQueue<{ user: number }>(cluster, 'reports')
   * await reports.schedule('user/42', { user: 42 }, { cron: '0 8 * * MON', timezone: 'Europe/Berlin' })
   */
  schedule<Cron extends string | undefined = never, EveryMs extends number | undefined = never>(
    id: string,
    data: Data,
    o: ScheduleOptions & TimingRule<Cron, EveryMs>,
  ): Promise<AddedSchedule>
  /** Removes a schedule, and leaves the jobs that it has added. Resolves with false if there is none. */
  unschedule(id: string, o?: Call): Promise<boolean>
  /** Lists a page of schedules. */
  schedules(o?: Call & QueueScheduleFilter): Promise<QueueSchedulePage<Data>>
  /**
   * Yields what happens to the queue's jobs, from when `ready` resolves. Events can be lost, so wait for a job with `result`.
   */
  events(o?: SubscribeOptions): Subscription<QueueEvent>
}

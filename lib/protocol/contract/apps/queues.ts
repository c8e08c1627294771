/**
 * The public types and RPC declarations of job queues. Apps add and run jobs through `skein/queue`.
 *
 * Here a worker is an app's consumer of a queue, not a node. It reports finished attempts and takes new jobs in one
 * `queues.exchange` call, whose `turn` token identifies the attempts that it starts. See docs/guides/queues.md, and
 * `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import type { SkeinError } from '../../../base/errors.js'
import { lineOverheadBytes, logBytesMax, progressBytesMax } from '../../../model/apps/job-activity.js'
import { isJobGraph, type JobGraph } from '../../../model/apps/job-flow.js'
import { transactionItemsMax } from '../../../model/apps/kv.js'
import {
  dataBytesMax,
  delayMsMax,
  endOutcomes,
  errorCharsMax,
  isInRange,
  isName,
  isNewJob,
  jobStates,
  jobsPerCommand,
  type NewJob,
  type QueueJobState,
  type QueueTotals,
  queueNameMessage,
  type queueOptionRanges,
  rangeMessage,
  resultBytesMax,
  stackCharsMax,
} from '../../../model/apps/queue.js'
import { type Call, requestIdCharsMax } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { bytes, count, key as text } from '../schemas.js'
import type { JobEnding, LinkedJobs } from './job-flows.js'
import type { QueueScheduleFilter, QueueSchedulePage } from './job-schedules.js'
import { key } from './key.js'
import { ttlSchema } from './kv.js'
import { handoverMethod } from './topics.js'

export type { QueueJobState, QueueTotals }

/** The settings of a queue hold for the whole cluster, and stay until they are changed. Null restores a default. */
export interface QueueSettings {
  /** The most jobs that run at once, on all workers together. Default: no limit. */
  readonly concurrencyMax?: number | null | undefined
  /** The most attempts that start within any `rateWindowMs`, on all workers together. Default: no limit. */
  readonly rateMax?: number | null | undefined
  /** The window of `rateMax`. Default 1,000. */
  readonly rateWindowMs?: number | null | undefined
  /** How many completed and cancelled jobs are kept. Default 10,000. */
  readonly keepCompleted?: number | null | undefined
  /** How many dead jobs are kept. Default: all, which the status shows as 1,000,000. */
  readonly keepDead?: number | null | undefined
  /** How long a completed or cancelled job is kept at most. Default: a day. */
  readonly keepMs?: number | null | undefined
}

/** How many jobs a queue has in each state, with its size and its workers. */
export interface QueueStatus {
  /** The name that `createQueue` was given. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The number of jobs in each state. A cancelled or replaced job counts as active until its handler has stopped. */
  readonly counts: Readonly<Record<QueueJobState, number>>
  /** How long the oldest waiting job has been due. 0 if no job waits. */
  readonly oldestWaitingMs: number
  /** How long the oldest job that is blocked behind its group has been due. 0 if there is none. Absent from older managers. */
  readonly oldestBlockedMs?: number
  /** The size of its jobs, with their results and errors. */
  readonly sizeBytes: number
  /** The calls of `work` that are connected to the leader. 0 in a stale response. */
  readonly workers: number
  /** The number of its schedules. Absent if it has none. */
  readonly schedules?: number
  /** A paused queue accepts jobs, and starts none. */
  readonly isPaused: boolean
  /** The most jobs that may run at once, on all workers together. Absent if there is no limit. */
  readonly concurrencyMax?: number
  /** The most attempts that may start within `rateWindowMs`. Absent if there is no limit. */
  readonly rateMax?: number
  /** The window of `rateMax` in milliseconds. Absent unless it was set. */
  readonly rateWindowMs?: number
  /** How many completed and cancelled jobs are retained. */
  readonly keepCompleted: number
  /** How many dead jobs are retained. */
  readonly keepDead: number
  /** How long a completed or cancelled job is retained at most, in milliseconds. */
  readonly keepMs: number
  /** What has happened in the queue so far. */
  readonly totals: QueueTotals
}

/** When, where and why one attempt at a job failed. */
export interface QueueJobError {
  /** The number of the attempt, starting at 1. Unlike a handler's `attempt`, it keeps counting after `retry`. */
  readonly attempt: number
  /** When the attempt ended. */
  readonly at: Date
  /** The name of the worker's node, or the id of a client. */
  readonly node: string
  /** `commit`: a check or a write was refused. `lost`: the worker was lost. `result`: the handler's value could not be stored. */
  readonly reason: 'failed' | 'timeout' | 'commit' | 'lost' | 'result'
  /** The error message, at most 500 characters. */
  readonly message: string
  /** Where the handler threw, with the error's causes, in at most 2,000 characters. A list leaves it out. */
  readonly stack?: string
}

/** A job as lists show it, without its data and its result. */
export interface QueueJobSummary {
  /** Unique among the kept jobs of its queue. */
  readonly id: string
  /** The job's current state. */
  readonly state: QueueJobState
  /** Higher runs first. */
  readonly priority: number
  /** The job's group. Absent if it has none. */
  readonly group?: string
  /** How often the job was started. */
  readonly attempts: number
  /** The job is dead after this many failures. */
  readonly attemptsMax: number
  /** When the job was added. */
  readonly addedAt: Date
  /** When the job is or was due, when its attempt began, or when it finished, according to its state. */
  readonly at: Date
  /** The worker whose handler runs. */
  readonly node?: string
  /** The size of its encoded data. */
  readonly sizeBytes: number
  /** Oldest first. A job keeps its last ten, and a list shows only the last. */
  readonly errors: readonly QueueJobError[]
  /** What its latest attempt last passed to `progress`. A list leaves out a value of over 256 bytes. */
  readonly progress?: unknown
}

/** A job with its data and its result, as `queues.job` returns it. */
export interface QueueJob<Data = unknown, Result = unknown> extends QueueJobSummary {
  /** The data that was passed to `add`. */
  readonly data: Data
  /** What the handler of a completed job returned. */
  readonly result: Result | undefined
  /** The newest lines that its attempts passed to `log`, oldest first. They are lost when the leader changes. */
  readonly logs: readonly string[]
  /** The jobs that it waits for, or has waited for. Absent once it is completed or cancelled. */
  readonly dependencies?: LinkedJobs
  /** The jobs that wait for it, or still need its result. */
  readonly dependents?: LinkedJobs
}

/** What has happened to a job. A state means that the job has entered it. `failed` is about one attempt, and precedes the next state. */
export type QueueEvent =
  | { readonly type: QueueJobState | 'removed'; readonly id: string }
  | { readonly type: 'failed'; readonly id: string; readonly error: string }
  | { readonly type: 'progress'; readonly id: string; readonly progress: unknown }

/** One page of `queues.jobs`. Pass `next` as `after` to read on. */
export interface QueueJobPage {
  /** By state, and within a state by `at`. */
  readonly items: readonly QueueJobSummary[]
  /** Set if there are more jobs. Pass it as `after`. */
  readonly next?: string
}

/** Chooses the state and the page that `queues.jobs` lists. */
export interface QueueJobFilter {
  /** Lists only jobs in this state. Default: all states. */
  readonly state?: QueueJobState | undefined
  /** The page size, from 1 to 500. Default 100. */
  readonly limit?: number | undefined
  /** The `next` of the previous page. */
  readonly after?: string | undefined
}

/** Chooses the jobs that `queues.purge` removes, by state or by id. */
export interface QueuePurge {
  /** Default: `completed` and `dead`, or with `ids` every state. `completed` includes `cancelled`. Active jobs are never removed, nor are jobs whose dependents remain. */
  readonly states?: readonly Exclude<QueueJobState, 'active'>[] | undefined
  /** Only these jobs, at most 1,000. */
  readonly ids?: readonly string[] | undefined
}

/** `cluster.queues`: an operator's view of job queues. Apps add and run jobs through `skein/queue`. */
export interface Queues {
  /** Lists the queues that have a job, a schedule or a setting. */
  list(o?: Call): Promise<List<QueueStatus>>
  /** Reads a queue's job counts and settings. An unknown queue counts as empty. */
  get(name: string, o?: Call): Promise<QueueStatus>
  /** Lists a page of jobs, without their data. */
  jobs(name: string, o?: Call & QueueJobFilter): Promise<QueueJobPage>
  /** Reads a job with its data and result. Resolves with undefined if it does not exist or is no longer retained. */
  job(name: string, id: string, o?: Call): Promise<QueueJob | undefined>
  /**
   * Requeues dead jobs with a fresh set of attempts, by default all of them. `ids` may also name cancelled jobs that others wait
   * for. Resolves with the number of jobs.
   */
  retry(name: string, o?: Call & { readonly ids?: readonly string[] | undefined }): Promise<number>
  /**
   * Cancels up to 1,000 unfinished jobs, and aborts those that are running. `force` unblocks their groups at once. Resolves with
   * the number of jobs.
   */
  cancel(name: string, ids: readonly string[], o?: Call & { readonly force?: boolean | undefined }): Promise<number>
  /** Ends the delay or the backoff of up to 1,000 jobs. Groups, pauses and limits still apply. Resolves with their number. */
  promote(name: string, ids: readonly string[], o?: Call): Promise<number>
  /** Removes jobs, and resolves with their number. */
  purge(name: string, o?: Call & QueuePurge): Promise<number>
  /** Pauses the queue on all workers. Active jobs continue, and jobs can still be added. */
  pause(name: string, o?: Call): Promise<void>
  /** Resumes a paused queue. */
  resume(name: string, o?: Call): Promise<void>
  /** Changes the given settings, and leaves the others. */
  configure(name: string, settings: QueueSettings, o?: Call): Promise<void>
  /** Lists a page of the queue's schedules. */
  schedules(name: string, o?: Call & QueueScheduleFilter): Promise<QueueSchedulePage>
  /** Removes a schedule, and leaves the jobs that it has added. Resolves with false if there is none. */
  unschedule(name: string, id: string, o?: Call): Promise<boolean>
}

/**
 * A job handed to a worker. A `failuresLeft` of 0 means that the attempt is already revoked.
 * @internal
 */
export type TakenJob = readonly [
  id: string,
  data: Uint8Array,
  attempt: number,
  group: string,
  timeoutMs: number,
  failuresLeft: number,
  /** The handler counts attempts from here. */
  retriedAfter?: number,
  hasDependencies?: boolean,
]

/** An attempt that its worker must abort. @internal */
export type Revocation = readonly [id: string, turn: string, reason: 'cancelled' | 'replaced']

/**
 * Whether a job can start. `leaseMs` is set if the next job needs a longer lease than the worker's. Without `mayPrefetch`, the
 * worker gives its prefetched jobs back, and asks for no more.
 * @internal
 */
export type WorkerNotice =
  | boolean
  | { readonly isReady: boolean; readonly revoked: readonly Revocation[]; readonly leaseMs?: number; readonly mayPrefetch?: true }

/** What an attempt has reported. `updates` and `logged` count its calls of `progress` and `log`, and `lines` are the newest. @internal */
export interface ActivityUpdate {
  readonly id: string
  readonly turn: string
  readonly progress?: Uint8Array
  readonly updates: number
  readonly lines: readonly string[]
  readonly logged: number
}

/** Encoded `QueueEvent`s. With `hasGap`, earlier ones were dropped. @internal */
export interface EventPage {
  readonly events: readonly Uint8Array[]
  readonly hasGap: boolean
  /** Where a new stream would continue. */
  readonly next?: EventPosition
  /** The stream began at the position that the reader asked for. */
  readonly isResumed?: boolean
}

/** `recording` names an uninterrupted period in which leaders have recorded a queue's events. @internal */
export interface EventPosition {
  readonly recording: string
  readonly index: number
}

/** The leader sends an item on each stream of a queue at least this often, so a reader notices a stream that hangs. @internal */
export const queueMarkMs = 5_000
/** @internal */
export const awaitedIdsMax = 5_000

const name = v.custom<string>(isName, queueNameMessage)
const token = v.pipe(v.string(), v.nonEmpty(), v.maxLength(requestIdCharsMax))
const atMost = <Item extends v.GenericSchema>(item: Item, length: number) => v.pipe(v.array(item), v.maxLength(length))
const within = (option: keyof typeof queueOptionRanges) =>
  v.custom<number>((value) => isInRange(option, value), rangeMessage(option))
const setting = (option: keyof typeof queueOptionRanges) => v.optional(v.nullable(within(option)))
const ids = v.optional(atMost(name, jobsPerCommand))

/**
 * A key-value transaction that commits together with the addition of jobs, or with the end of an attempt.
 * @internal
 */
export const keyChangesSchema = v.strictObject({
  checks: atMost(
    v.pipe(
      v.strictObject({ key, version: v.optional(v.union([count, v.literal('absent')])), value: v.optional(bytes) }),
      v.check(({ version, value }) => version !== undefined || value !== undefined, 'expected a version or a value'),
    ),
    transactionItemsMax,
  ),
  /** Without `value` and `increment`, the key is deleted. */
  writes: atMost(
    v.strictObject({
      key,
      value: v.optional(bytes),
      increment: v.optional(v.pipe(v.number(), v.safeInteger())),
      ttlMs: ttlSchema,
    }),
    transactionItemsMax,
  ),
})

const graph = v.optional(v.custom<JobGraph>(isJobGraph, 'expected a graph of jobs'))

const end = v.strictObject({
  id: v.string(),
  turn: v.string(),
  outcome: v.picklist(endOutcomes),
  result: v.optional(v.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length <= resultBytesMax)),
  error: v.optional(v.pipe(text, v.maxLength(errorCharsMax))),
  stack: v.optional(v.pipe(text, v.maxLength(stackCharsMax))),
  keys: v.optional(keyChangesSchema),
  /** With the outcome `released`: the handler has put the job off for this long. */
  delayMs: v.optional(v.pipe(count, v.maxValue(delayMsMax))),
  /** With `delayMs`: the job's new data, and what it waits for. An empty step stores only `keys` and `error`. */
  step: v.optional(v.strictObject({ data: v.optional(v.pipe(bytes, v.maxLength(dataBytesMax))), graph })),
})

const notes = atMost(
  v.strictObject({
    id: name,
    turn: token,
    progress: v.optional(v.pipe(bytes, v.maxLength(progressBytesMax))),
    updates: count,
    lines: atMost(v.pipe(v.string(), v.maxLength(logBytesMax)), logBytesMax / lineOverheadBytes),
    logged: count,
  }),
  jobsPerCommand,
)

/** Any peer or client may call these. */
const appMethodTraits = { access: 'everybody', keyRole: 'coordinator' } as const

/**
 * A worker holds its jobs under a `lease`, which it keeps renewing.
 * @internal
 */
export const queueMethods = {
  /** Each entry is one command, and gets its own response: which of its jobs are new, or its final rejection. */
  'queues.add': defineMethod({
    params: v.strictObject({
      queue: name,
      entries: atMost(
        v.strictObject({
          requestId: token,
          jobs: atMost(v.custom<NewJob>(isNewJob, 'expected a job'), jobsPerCommand),
          /** The indexes of the jobs that replace an existing job with the same id. */
          replace: v.optional(atMost(count, jobsPerCommand)),
          keys: v.optional(keyChangesSchema),
          /** What `jobs` wait for. */
          graph,
        }),
        jobsPerCommand,
      ),
    }),
    /**
     * For each job: true if it is new, or else the state of the existing job with its id. The command's log index follows the
     * last job.
     */
    result:
      returns<readonly (readonly (boolean | QueueJobState | number)[] | Pick<SkeinError, 'code' | 'message' | 'detail'>)[]>(),
    target: {
      of: ({ queue, entries }) => [
        queue,
        ...entries.flatMap(({ jobs }) => jobs.map(([id]) => id)).sort(),
        entries.flatMap(({ keys }) => keys?.writes.map(({ key }) => key) ?? []).sort(),
      ],
    },
    ...appMethodTraits,
    isBrief: true,
    isQueued: true,
    uncounted: 'graph',
  }),
  /** Always writes, so that a delayed duplicate cannot take jobs of which the worker never learns. */
  'queues.exchange': defineMethod({
    params: v.strictObject({
      queue: name,
      lease: token,
      worker: token,
      turn: token,
      ends: atMost(end, jobsPerCommand),
      take: v.pipe(count, v.maxValue(jobsPerCommand)),
      /** Further jobs, for which it has no slot yet. Sent only after a notice with `mayPrefetch`, because older managers reject it. */
      prefetch: v.optional(v.pipe(count, v.maxValue(jobsPerCommand))),
      /** A job handler may block the event loop, and with it the renewals of the lease. */
      mayBlock: v.optional(v.boolean()),
      /**
       * The turn of the next exchange, which the worker promises to make if this one leaves it spare capacity. The leader may
       * take jobs for that turn in advance.
       */
      nextTurn: v.optional(token),
      /** The final progress and log lines of the attempts that end. They are not written to the Raft log. */
      notes: v.optional(notes),
    }),
    result: returns<readonly TakenJob[]>(),
    target: ['queue'],
    ...appMethodTraits,
    lane: 'claims',
    isBrief: true,
    uncounted: 'graph',
  }),
  /** Reports the ends of attempts after the worker's lease was lost. */
  'queues.endLate': defineMethod({
    params: v.strictObject({ queue: name, ends: atMost(end, jobsPerCommand) }),
    target: ['queue'],
    ...appMethodTraits,
    lane: 'claims',
    isBrief: true,
    uncounted: 'graph',
  }),
  /** Reports progress and log lines of running attempts. It changes only the leader's memory, and answers with the leader's term. */
  'queues.note': defineMethod({
    params: v.strictObject({ queue: name, lease: token, notes }),
    result: returns<number>(),
    target: [],
    ...appMethodTraits,
  }),
  /** A new leader fetches its predecessor's in-memory backlog of events. */
  'queues.handover': handoverMethod,
  /** Streams a queue's events until the leader's term ends. An empty page is a keep-alive. */
  'queues.events': defineMethod({
    params: v.strictObject({ queue: name, after: v.optional(v.strictObject({ recording: token, index: count })) }),
    result: returns<EventPage>(),
    effect: 'stream',
    servedBy: 'leader',
    ...appMethodTraits,
  }),
  /** Wakes the worker, and lists its revoked attempts. False is a keep-alive. Ends with the leader's term. */
  'queues.follow': defineMethod({
    params: v.strictObject({
      queue: name,
      lease: token,
      worker: token,
      concurrency: within('concurrency'),
      /** The worker's event loop was lately blocked for longer than its lease. */
      wasBlocked: v.optional(v.boolean()),
    }),
    result: returns<WorkerNotice>(),
    effect: 'stream',
    servedBy: 'leader',
    isReopened: true,
    ...appMethodTraits,
    lane: 'grants',
  }),
  /** Streams the outcomes of jobs until all have finished, or the leader's term ends. An empty item is a keep-alive. */
  'queues.results': defineMethod({
    params: v.strictObject({
      queue: name,
      ids: atMost(name, awaitedIdsMax),
      /** For each id, the index of the caller's `queue.add` command, or 0 for the latest job with that id. */
      versions: v.optional(atMost(count, awaitedIdsMax)),
    }),
    result: returns<readonly JobEnding[]>(),
    effect: 'stream',
    servedBy: 'leader',
    isReopened: true,
    ...appMethodTraits,
  }),
  'queues.list': defineMethod({
    result: returns<List<QueueStatus>>(),
    effect: 'read',
    stale: 'marked',
    ...appMethodTraits,
    keyRole: 'any',
    isList: true,
  }),
  'queues.get': defineMethod({
    params: v.strictObject({ queue: name }),
    result: returns<QueueStatus>(),
    effect: 'read',
    ...appMethodTraits,
    keyRole: 'any',
    isQueued: true,
  }),
  /** Here and in `queues.job`, `progress` is encoded. */
  'queues.jobs': defineMethod({
    params: v.strictObject({
      queue: name,
      state: v.optional(v.picklist(jobStates)),
      limit: v.pipe(count, v.minValue(1), v.maxValue(500)),
      after: v.optional(v.pipe(v.string(), v.regex(/^[0-5]:[\d.]{1,24}:\d{1,16}$/, 'expected the `next` of a page'))),
    }),
    result: returns<QueueJobPage>(),
    effect: 'read',
    ...appMethodTraits,
    isList: true,
  }),
  'queues.job': defineMethod({
    params: v.strictObject({ queue: name, id: name }),
    result: returns<QueueJob<Uint8Array, Uint8Array> | null>(),
    effect: 'read',
    ...appMethodTraits,
    isQueued: true,
  }),
  /** An app may retry or cancel single jobs at any rate, so only calls for a whole queue enter the audit trail. */
  'queues.retry': defineMethod({
    params: v.strictObject({ queue: name, ids }),
    result: returns<number>(),
    target: { of: ({ queue, ids }) => [queue, ids?.length, ...(ids ?? []).toSorted()] },
    ...appMethodTraits,
    audit: { choose: ({ ids }) => (ids === undefined ? 'changes' : 'refusals') },
    isQueued: true,
  }),
  'queues.cancel': defineMethod({
    params: v.strictObject({ queue: name, ids: atMost(name, jobsPerCommand), force: v.optional(v.boolean()) }),
    result: returns<number>(),
    target: { of: ({ queue, ids }) => [queue, ids?.length, ...(ids ?? []).toSorted()] },
    ...appMethodTraits,
    audit: 'refusals',
    isQueued: true,
  }),
  'queues.promote': defineMethod({
    params: v.strictObject({ queue: name, ids: atMost(name, jobsPerCommand) }),
    result: returns<number>(),
    target: { of: ({ queue, ids }) => [queue, ids.length, ...ids.toSorted()] },
    ...appMethodTraits,
    audit: 'refusals',
    isQueued: true,
  }),
  'queues.purge': defineMethod({
    params: v.strictObject({
      queue: name,
      ids,
      states: atMost(v.picklist(jobStates.filter((state) => state !== 'active')), jobStates.length),
    }),
    result: returns<number>(),
    target: { of: ({ queue, ids }) => [queue, ids?.length, ...(ids ?? []).toSorted()] },
    ...appMethodTraits,
    audit: { choose: ({ ids }) => (ids === undefined ? 'changes' : 'refusals') },
    isQueued: true,
  }),
  'queues.configure': defineMethod({
    params: v.strictObject({
      queue: name,
      isPaused: v.optional(v.boolean()),
      settings: v.strictObject({
        concurrencyMax: setting('concurrencyMax'),
        keepCompleted: setting('keepCompleted'),
        keepDead: setting('keepDead'),
        keepMs: setting('keepMs'),
        rateMax: setting('rateMax'),
        rateWindowMs: setting('rateWindowMs'),
      }),
    }),
    target: ['queue', 'isPaused'],
    ...appMethodTraits,
    audit: 'changes',
  }),
}

/**
 * The replicated records and limits of job queues. A worker has a lease, which expires unless it keeps renewing it. While the
 * worker runs a job, the job's `hold` names that lease. The hold's `turn` is the id of the request that took the job. See
 * contributing/internals/leases.md.
 */

import { dayMs } from '../../base/clock.js'
import type { InNamespace } from '../tenants/namespace.js'

/** The states of a job in a queue. */
export const jobStates = ['waiting', 'delayed', 'blocked', 'active', 'completed', 'dead', 'cancelled'] as const
/** The state of a job. A `blocked` job waits for its dependencies, or for an earlier job of its group. A `dead` job has failed permanently. */
export type QueueJobState = (typeof jobStates)[number]

/** Counts since the queue was last empty and without settings. */
export interface QueueTotals {
  /** Jobs that were added. */
  readonly added: number
  /** Jobs that were completed. */
  readonly completed: number
  /** Attempts that failed or ran out of time. */
  readonly failed: number
  /** Attempts whose worker was lost. */
  readonly lost: number
  /** Jobs that failed permanently. */
  readonly dead: number
}

export const settingNames = ['concurrencyMax', 'keepCompleted', 'keepDead', 'keepMs', 'rateMax', 'rateWindowMs'] as const

/** Exists while the queue has a job, a schedule or a setting. */
export interface QueueRecord extends InNamespace, QueueTotals {
  readonly name: string
  readonly nextSeq: number
  /** How many scheduled times the queue's schedules have skipped. */
  readonly skipped?: number
  readonly isPaused: boolean
  readonly settings: { readonly [Name in (typeof settingNames)[number]]?: number }
  /** The recent job starts of a rate-limited queue, oldest first. */
  readonly starts?: readonly (readonly [atMs: number, count: number])[] | undefined
}

/** A `timeoutMs` of 0 means no limit. */
export type JobPolicy = readonly [attemptsMax: number, backoffMs: number, backoffMaxMs: number, timeoutMs: number]

/** `result`: the job was completed, but its handler's value could not be stored. */
export const errorReasons = ['failed', 'timeout', 'commit', 'lost', 'result'] as const

export interface JobError {
  readonly attempt: number
  readonly atMs: number
  readonly node: string
  readonly reason: (typeof errorReasons)[number]
  readonly message: string
  /** The stack trace. '' means that it equals that of the next error. */
  readonly stack?: string
}

export interface JobAttempts {
  /** How often the job was started. */
  readonly attempt: number
  /** The value of `attempt` when an operator last retried the job. Its handler counts from there. */
  readonly retriedAfter?: number
  readonly failures: number
  /** How often its worker was lost. */
  readonly losses: number
  /** Oldest first. */
  readonly errors: readonly JobError[]
  /** The turn of the attempt that lost its lease, while its success would still count. */
  readonly lostTurn?: string | undefined
  /** Set when its lease has expired. A worker whose handlers may block takes the job only under a lease this long. */
  readonly leaseMsMin?: number
  /** Set while the job is `delayed` because it waits for the outcome of `lostTurn`. */
  readonly reservation?: JobReservation | undefined
}

/** Names an expired lease whose holder may still report. The leader times it by its monotonic clock, not by the job's `atMs`. */
export interface JobReservation {
  readonly lease: string
  readonly node: string
  readonly epoch: number
  readonly forMs: number
}

export interface JobHold {
  readonly lease: string
  readonly node: string
  /** The id of the request that took the job. A reported outcome must include it, so an older attempt cannot end a newer one. */
  readonly turn: string
  /** Set once the hold is revoked: the group that the attempt still occupies, or ''. */
  readonly group?: string
  readonly revokedAtMs?: number
}

/** `key` is the dependency's `jobKey`. */
export type JobDependency = readonly [key: string, ignoresFailure: boolean]

export interface JobFlow {
  readonly after: readonly JobDependency[]
  /** The job is `blocked` by its dependencies. It is not in its group's line until they let it go. */
  readonly isHeld: boolean
}

/** Every field is always present, so that a million records share one shape. */
export interface JobRecord {
  /** The queue's table key, made of its namespace and name. */
  readonly queue: string
  readonly id: string
  /** The order of adding within the queue. */
  readonly seq: number
  /** Encoded bytes as Latin-1 text. A typed array would cost 200 bytes more. */
  readonly data: string
  readonly priority: number
  /** Jobs of the same group run one after another. '' for none. */
  readonly group: string
  readonly policy: JobPolicy
  readonly addedAtMs: number
  /**
   * The index of the command that added it, which tells it from other jobs with its id. The replacement of an unfinished job
   * inherits this. 0 for a job from a backup, or from before the capability `queueJobIdentity`.
   */
  readonly addedIn: number
  readonly state: QueueJobState
  /** In the leader's time: when the job is or was due, when its attempt began, or when it finished. */
  readonly atMs: number
  readonly tries: JobAttempts
  /** A job that was cancelled or replaced while it ran keeps a revoked hold, until that attempt has ended. */
  readonly hold: JobHold | undefined
  /** Like `data`. '' for undefined. */
  readonly result: string
  /** Set while a job with dependencies has not completed. */
  readonly flow: JobFlow | undefined
}

/** A new job in the compact form that is sent to the Raft log. Empty `data` means undefined. */
export type NewJob = readonly [id: string, data: Uint8Array, delayMs: number, priority: number, group: string, policy: JobPolicy]

/**
 * How an attempt can end. `final` is a failure that allows no retry. `released` and `unstarted` come from a worker that is
 * stopping, and do not count as failures.
 */
export const endOutcomes = ['completed', 'failed', 'final', 'timeout', 'released', 'unstarted'] as const

/** Limits for the whole cluster. Every manager holds all jobs in memory. */
export const jobsMax = 1_000_000
export const jobsBytesMax = 256 * 1024 * 1024
/** The limit per namespace. One response must list them all. */
export const queuesMax = 1_000
export const dataBytesMax = 1024 * 1024
export const resultBytesMax = 256 * 1024
/** The keys and values of a handler's commit. With the result they fit into one command. */
export const commitBytesMax = 1024 * 1024
/** Applies to queue names, job ids and group names. */
export const nameBytesMax = 256
/** Applying this many jobs blocks a manager for a few milliseconds. */
export const jobsPerCommand = 1_000
export const errorCharsMax = 500
export const stackCharsMax = 2_000
export const defaultRateWindowMs = 1_000
export const delayMsMax = 365 * dayMs

/**
 * The default retention of finished jobs. Every manager uses it when applying the log, so changing it needs a new feature level.
 */
export const defaultKeep = { keepCompleted: 10_000, keepDead: jobsMax, keepMs: dayMs } as const

/** The whole numbers that each option takes. */
export const queueOptionRanges = {
  delayMs: [0, delayMsMax],
  priority: [-(2 ** 30), 2 ** 30],
  attemptsMax: [1, 1_000_000],
  backoffMs: [0, delayMsMax],
  backoffMaxMs: [0, delayMsMax],
  timeoutMs: [1, 2 ** 31 - 1],
  stopMs: [0, 2 ** 31 - 1],
  concurrency: [1, 10_000],
  prefetch: [0, jobsPerCommand],
  concurrencyMax: [1, jobsMax],
  keepCompleted: [0, jobsMax],
  keepDead: [0, jobsMax],
  keepMs: [0, delayMsMax],
  rateMax: [1, 2 ** 30],
  rateWindowMs: [1, delayMsMax],
  everyMs: [1_000, delayMsMax],
  runsMax: [1, 2 ** 30],
} as const

export function isInRange(name: keyof typeof queueOptionRanges, value: unknown): value is number {
  return (
    Number.isInteger(value) && (value as number) >= queueOptionRanges[name][0] && (value as number) <= queueOptionRanges[name][1]
  )
}

export function rangeMessage(name: keyof typeof queueOptionRanges): string {
  return `expected a whole number from ${queueOptionRanges[name][0]} to ${queueOptionRanges[name][1]}`
}

export const queueNameMessage = `expected text of 1 to ${nameBytesMax} bytes without control characters`

/** For queues, ids and groups. */
export function isName(value: unknown): value is string {
  if (typeof value !== 'string' || value === '' || value.length > nameBytesMax) return false
  return /^[ -~]*$/.test(value) || (Buffer.byteLength(value) <= nameBytesMax && !/[\p{Cc}\p{Cs}]/u.test(value))
}

export function isPolicy(value: unknown): value is JobPolicy {
  if (!Array.isArray(value) || value.length !== 4) return false
  const hasLimit = value[3] === 0 || isInRange('timeoutMs', value[3])
  return isInRange('attemptsMax', value[0]) && isInRange('backoffMs', value[1]) && isInRange('backoffMaxMs', value[2]) && hasLimit
}

/** Validates by hand, because a schema would cost more than the rest of adding a job. */
export function isNewJob(value: unknown): value is NewJob {
  if (!Array.isArray(value) || value.length !== 6) return false
  const [id, data, delayMs, priority, group, policy] = value as readonly unknown[]
  if (!isName(id) || !(data instanceof Uint8Array) || data.length > dataBytesMax) return false
  return isInRange('delayMs', delayMs) && isInRange('priority', priority) && (group === '' || isName(group)) && isPolicy(policy)
}

export function isFinished({ state }: Pick<JobRecord, 'state'>): boolean {
  return state === 'completed' || state === 'dead' || state === 'cancelled'
}

/** The state under which a job is counted and listed. A revoked attempt still takes its place among the active jobs. */
export function listedState({ state, hold }: JobRecord): QueueJobState {
  return hold === undefined ? state : 'active'
}

export function isRevoked({ state, hold }: JobRecord): boolean {
  return hold !== undefined && state !== 'active'
}

/** A turn, and the id of a worker's session, begin with the worker's id and a dot. */
export function workerOf(id: string): string {
  return id.split('.', 1)[0] as string
}

/** The key of a job's row, and of a schedule's. */
export function jobKey(queue: string, id: string): string {
  return `${queue}\0${id}`
}

export function asText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}

export function asBytes(text: string): Uint8Array {
  return Buffer.from(text, 'latin1')
}

export function isFailure({ outcome }: { readonly outcome: (typeof endOutcomes)[number] }): boolean {
  return outcome === 'failed' || outcome === 'final' || outcome === 'timeout'
}

/** True if a postponed attempt has something to store. Without `step`, a postponement's keys are ignored at every feature level. */
export function isStep(end: { readonly delayMs?: number; readonly step?: unknown }): boolean {
  return end.delayMs !== undefined && end.step !== undefined
}

/** True if the handler has finished its job or a step of it. Such an outcome still counts after the worker's lease has ended. */
export function isSuccess(end: Parameters<typeof isStep>[0] & Parameters<typeof isFailure>[0]): boolean {
  return end.outcome === 'completed' || isStep(end)
}

/**
 * The state transitions of a queue job, which every manager applies. Pure.
 *
 * Jobs with the same `group` run one at a time, so the command that finishes one also unblocks the next. A job's `hold` names the
 * worker that runs it. It is "revoked" if the job is cancelled or replaced during the attempt.
 *
 * A job with pending dependencies is `blocked` and "held". It joins its group only when they let it go, so a job can never wait for
 * a job that waits behind it.
 */

import {
  type JobAttempts,
  type JobError,
  type JobRecord,
  jobKey,
  type QueueRecord,
  type QueueTotals,
} from '../../../../model/apps/queue.js'
import { supports } from '../../../../model/capabilities.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { holdsBack } from './dependency-index.js'
import { withFailure, withHeld, withJobState, withoutLostTurn } from './job.js'
import { nextToDrop } from './queries.js'

const errorsRetained = 10

export type QueueTotalsDelta = { -readonly [Name in keyof QueueTotals]?: number }

export function writeJob(draft: StoreDraft, job: JobRecord): void {
  draft.write({ kind: 'queueJob', key: jobKey(job.queue, job.id), record: job })
}

export function dropJob(draft: StoreDraft, job: JobRecord): void {
  draft.write({ kind: 'queueJob', key: jobKey(job.queue, job.id), record: undefined })
  unblockNext(draft, job)
}

/** Evicts a finished job, but caches it briefly, because its caller may be just about to ask for the result. */
export function dropFinished(draft: StoreDraft, job: JobRecord): void {
  dropJob(draft, job)
  draft.tables.queues.dropped.add(job, draft.atMs, draft.version)
}

export function emptyQueue(name: string, namespace: string | undefined): QueueRecord {
  return {
    name,
    nextSeq: 1,
    isPaused: false,
    settings: {},
    added: 0,
    completed: 0,
    failed: 0,
    lost: 0,
    dead: 0,
    ...inNamespace(namespace),
  }
}

/** Every operation on a queue ends with this. It removes a record that has no job, schedule or setting. */
export function writeQueue(draft: StoreDraft, key: string, record: QueueRecord): void {
  const { queues } = draft.tables
  const isEmpty = queues.index(key).size === 0 && queues.schedules.countOf(key) === 0
  const isUnused = isEmpty && !record.isPaused && Object.keys(record.settings).length === 0
  draft.write({ kind: 'queue', key, record: isUnused ? undefined : record })
}

/** Drops at most `count` finished jobs that are no longer kept, and adds to the queue's totals. */
export function settleQueue(draft: StoreDraft, key: string, count: number, counts: QueueTotalsDelta = {}): void {
  const { queues } = draft.tables
  const was = queues.record(key)
  if (was === undefined) return
  for (let left = count; left > 0; left--) {
    const next = nextToDrop(draft.tables, key)
    if (next === undefined || next.atMs > draft.atMs) break
    dropFinished(draft, next.job)
  }
  const record = { ...was }
  for (const name of ['completed', 'failed', 'lost', 'dead'] as const) record[name] += counts[name] ?? 0
  writeQueue(draft, key, record)
}

/** The state of a job that enters the queue at its end. */
export function entryState(draft: StoreDraft, queue: string, group: string, dueMs: number): JobRecord['state'] {
  if (group !== '' && draft.tables.queues.index(queue).headOf(group) !== undefined) return 'blocked'
  return dueMs > draft.atMs ? 'delayed' : 'waiting'
}

function mustWait({ tables }: StoreDraft, { flow }: JobRecord): boolean {
  return flow?.after.some(([key, ignoresFailure]) => holdsBack(tables.queues.job(key), ignoresFailure)) ?? false
}

/** The record of a job that enters the queue at its end. `job.atMs` is when it is due. */
export function entering(draft: StoreDraft, job: JobRecord): JobRecord {
  const isHeld = mustWait(draft, job)
  const state = isHeld || job.hold !== undefined ? 'blocked' : entryState(draft, job.queue, job.group, job.atMs)
  return withHeld(withJobState(job, state, job.atMs, job.tries, job.hold), isHeld)
}

/** Takes a job that has pending dependencies out of the waiting jobs and out of its group. */
export function holdJob(draft: StoreDraft, job: JobRecord): void {
  writeJob(draft, withHeld(withJobState(job, 'blocked', job.atMs), true))
  unblockNext(draft, job)
}

/** Lets a held job go, if no dependency is pending. */
function releaseIfReady(draft: StoreDraft, job: JobRecord): void {
  const { queues } = draft.tables
  if (!job.flow?.isHeld || job.hold !== undefined || queues.dependencies.pendingOf(job) > 0) return
  const [record, atMs] = [queues.record(job.queue), Math.max(job.atMs, draft.atMs)]
  const released = withHeld(withJobState(job, entryState(draft, job.queue, job.group, atMs), atMs), false)
  if (job.group === '' || record === undefined) writeJob(draft, released)
  else {
    // A new `seq` puts it at the end of its group.
    writeJob(draft, { ...released, seq: record.nextSeq })
    writeQueue(draft, job.queue, { ...record, nextSeq: record.nextSeq + 1 })
  }
}

/** Call when a job has finished. */
function releaseDependents(draft: StoreDraft, { queue, id }: JobRecord): void {
  const { queues } = draft.tables
  if (!queues.dependencies.isNeeded(queue, id)) return
  const ready = queues.dependencies
    .dependentsOf(jobKey(queue, id))
    .filter(({ pending }) => pending === 0)
    .map((each) => queues.index(each.queue).get(each.id) as JobRecord)
    .toArray()
  // Jobs of different queues do not affect each other, so their order does not matter.
  for (const job of ready.sort((a, b) => a.seq - b.seq)) releaseIfReady(draft, job)
}

export function completeJob(draft: StoreDraft, job: JobRecord, tries: JobAttempts, result = ''): void {
  const unlinked = job.flow === undefined ? job : { ...job, flow: undefined }
  writeJob(draft, withJobState(unlinked, 'completed', draft.atMs, withoutLostTurn(tries), undefined, result))
  unblockNext(draft, job)
  releaseDependents(draft, job)
}

/** A running attempt keeps its hold, so it still blocks its group and counts against `concurrencyMax`. */
export function cancelJob(draft: StoreDraft, job: JobRecord): void {
  const hold = job.hold && { group: job.group, revokedAtMs: draft.atMs, ...job.hold }
  writeJob(draft, withJobState(withHeld(job, false), 'cancelled', draft.atMs, withoutLostTurn(job.tries), hold))
  unblockNext(draft, job)
  releaseDependents(draft, job)
}

/** The attempt of a cancelled or replaced job has ended. Its outcome is dropped. */
export function endRevoked(draft: StoreDraft, job: JobRecord): void {
  const free = withJobState(job, job.state, job.atMs)
  writeJob(draft, free)
  if (job.group === '') unblock(draft, free)
  // A replacement may belong to another group.
  for (const group of [job.group, job.hold?.group ?? '']) unblockNext(draft, { queue: job.queue, group })
  releaseIfReady(draft, free)
  if (job.state === 'cancelled') releaseDependents(draft, free)
}

function unblockNext(draft: StoreDraft, { queue, group }: Pick<JobRecord, 'queue' | 'group'>): void {
  if (group !== '') unblock(draft, draft.tables.queues.index(queue).headOf(group))
}

function unblock(draft: StoreDraft, job: JobRecord | undefined): void {
  if (job?.state !== 'blocked' || job.hold !== undefined || job.flow?.isHeld) return
  // A group's next job goes behind the jobs that wait already, so that groups take turns.
  const atMs = supports(draft.tables.cluster, 'jobTurns') ? Math.max(job.atMs, draft.atMs) : job.atMs
  writeJob(draft, withJobState(job, atMs > draft.atMs ? 'delayed' : 'waiting', atMs))
}

export function withError(
  draft: StoreDraft,
  { tries, hold }: JobRecord,
  reason: JobError['reason'],
  message: string,
  stack = '',
): JobAttempts {
  const [earlier, last] = [tries.errors.slice(1 - errorsRetained), tries.errors.at(-1)]
  const node = (hold ?? last)?.node ?? ''
  const error = { attempt: tries.attempt, atMs: draft.atMs, node, reason, message, ...(stack && { stack }) }
  // Most retries fail in the same place, so only the later of two equal stack traces is stored.
  return { ...tries, errors: [...(last?.stack === stack ? earlier.with(-1, { ...last, stack: '' }) : earlier), error] }
}

/** Ends an attempt that failed. `tries` already has its error. */
export function failAttempt(
  draft: StoreDraft,
  job: JobRecord,
  tries: JobAttempts,
  next: 'retry' | 'final',
  counts: QueueTotalsDelta,
): void {
  const failed = withFailure(tries)
  counts.failed = (counts.failed ?? 0) + 1
  const waitMs = backoffOf(job, failed.failures)
  // `policy[0]` is `attemptsMax`.
  if (next === 'final' || failed.failures >= job.policy[0]) markJobDead(draft, job, failed, counts)
  else writeJob(draft, withJobState(job, waitMs > 0 ? 'delayed' : 'waiting', draft.atMs + waitMs, failed))
}

export function markJobDead(draft: StoreDraft, job: JobRecord, tries: JobAttempts, counts: QueueTotalsDelta): void {
  counts.dead = (counts.dead ?? 0) + 1
  writeJob(draft, withJobState(withHeld(job, false), 'dead', draft.atMs, tries))
  unblockNext(draft, job)
  releaseDependents(draft, job)
}

/**
 * Exponential backoff with up to 25% jitter, so that jobs that failed together are not retried together. The jitter is a hash,
 * because every manager must compute the same delay.
 */
function backoffOf({ seq, policy: [, firstMs, maxMs] }: JobRecord, failures: number): number {
  const baseMs = firstMs * 2 ** Math.min(failures - 1, 40)
  const jitter = (Math.imul(seq + failures * 40_503, 0x9e3779b1) >>> 24) / 1024
  return Math.min(Math.floor(baseMs * (1 + jitter)), maxMs)
}

/** Ends an attempt whose handler has put the job off. That is no failure. */
export function postponeJob(draft: StoreDraft, job: JobRecord, delayMs: number): void {
  if (mustWait(draft, job)) holdJob(draft, { ...job, atMs: draft.atMs + delayMs })
  else writeJob(draft, withJobState(job, delayMs > 0 ? 'delayed' : 'waiting', draft.atMs + delayMs))
}

/** Requeues an active job ahead of the waiting jobs, where it was when it was taken. */
export function requeueAtFront(draft: StoreDraft, job: JobRecord, tries: JobAttempts): void {
  const oldest = draft.tables.queues.index(job.queue).first('waiting') ?? job
  writeJob(draft, withJobState(job, 'waiting', Math.min(job.atMs, oldest.atMs), tries))
}

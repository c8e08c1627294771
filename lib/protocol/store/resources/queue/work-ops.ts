/**
 * The Raft log operations by which a queue worker reports finished attempts (`ends`) and takes its next jobs. Every manager
 * applies them. Pure.
 *
 * A running job's `hold` names the worker's lease and the `turn`, which is the id of the exchange that took the job. A report
 * must name that turn, so an older attempt cannot end a newer one. After the lease is lost, the turn is kept as `lostTurn`.
 */

import { array, boolean, bytes, natural, object, oneOf, optional, type Read, string } from '../../../../base/wire/decode.js'
import { keyIn } from '../../../../model/apps/lease.js'
import {
  asText,
  dataBytesMax,
  endOutcomes,
  isFailure,
  isRevoked,
  isStep,
  isSuccess,
  type JobAttempts,
  type JobError,
  type JobHold,
  type JobRecord,
} from '../../../../model/apps/queue.js'
import { levelFor } from '../../../../model/capabilities.js'
import type { StoreDraft } from '../../draft.js'
import type { LevelRequirement } from '../../operation.js'
import { leaseOf } from '../lease/ops.js'
import { operationInNamespace } from '../namespace/operation.js'
import { evictCompletedJobs, hasQueueCapacity } from './capacity.js'
import { noAttempts, withJobState, withNextAttempt, withoutLostTurn } from './job.js'
import { keyChanges, tryToChangeKeys } from './key-changes.js'
import { releaseReservedJob } from './lost-jobs.js'
import { allowsPrefetch, countStartableJobs, nextFor } from './queries.js'
import { withStarts } from './rate.js'
import { jobStep, tryToSaveStep } from './steps.js'
import {
  completeJob,
  endRevoked,
  failAttempt,
  holdJob,
  postponeJob,
  type QueueTotalsDelta,
  requeueAtFront,
  settleQueue,
  withError,
  writeJob,
  writeQueue,
} from './transitions.js'

const end = object({
  id: string,
  turn: string,
  outcome: oneOf(...endOutcomes),
  result: optional(bytes),
  error: optional(string),
  stack: optional(string),
  keys: optional(keyChanges),
  delayMs: optional(natural),
  step: optional(jobStep),
  /** The job keeps only this many of its latest errors. The leader sets it, from the capability `shortJobErrors` on. */
  errorsMax: optional(natural),
  /** The managers have no memory for `keys` and `step`. The leader sets it, from the same capability on. */
  lacksMemory: optional(boolean),
})
type AttemptReport = Read<typeof end>

const noGrowth = { jobs: 0, bytes: 0 }

export const workOps = {
  /**
   * Ignores the report of an attempt that no longer holds its job. `QueueView.takenIn` returns the jobs that were taken.
   * `mayBlock` means that the worker's handlers can block its lease renewals; taking then stops at a job that needs a longer
   * lease. `prefetch` asks for further jobs, which the worker holds until it has a free slot.
   */
  'queue.exchange': operationInNamespace(
    {
      isAnonymous: true,
      fields: {
        queue: string,
        lease: string,
        turn: string,
        ends: array(end),
        take: natural,
        prefetch: optional(natural),
        mayBlock: optional(boolean),
      },
    },
    (draft, { queue, lease, turn, ends, take, prefetch = 0, mayBlock, namespace }) => {
      const { queues } = draft.tables
      const key = keyIn(namespace, queue)
      const held = leaseOf(draft, lease, namespace)
      if (mayBlock && !held.mayBlock) draft.write({ kind: 'lease', key: lease, record: { ...held, mayBlock } })
      const counts: QueueTotalsDelta = {}
      for (const each of ends) {
        const job = queues.index(key).get(each.id)
        if (job?.hold?.lease === lease && job.hold.turn === each.turn) endAttempt(draft, job, each, namespace, counts)
      }
      tidyAfter(draft, key, ends.length, namespace, counts)
      // Do not take jobs twice in one turn. A retry may arrive after the store has forgotten the request's id.
      if (queues.takenIn(lease, turn).length > 0) return
      const wanted = { take, prefetch: prefetch > 0 && allowsPrefetch(draft.tables, key) ? prefetch : 0 }
      takeJobs(draft, key, wanted, { lease, node: held.node, turn }, mayBlock ? held.ttlMs : Number.POSITIVE_INFINITY)
    },
    ({ ends, prefetch }) =>
      needOfEnds(ends) ?? (prefetch === undefined ? undefined : { what: 'prefetch', level: levelFor('jobPrefetch') }),
  ),
  /**
   * Ends attempts whose worker has lost its lease, although the store may still have that lease. If the handler's key-value
   * changes are rejected, the job runs again.
   */
  'queue.endLate': operationInNamespace(
    { isAnonymous: true, fields: { queue: string, ends: array(end) } },
    (draft, { queue, ends, namespace }) => {
      const [key, counts] = [keyIn(namespace, queue), {}]
      for (const each of ends) {
        const job = draft.tables.queues.index(key).get(each.id)
        if (job === undefined) continue
        if (job.hold?.turn === each.turn && isSuccess(each)) endAttempt(draft, job, each, namespace, counts)
        else if (job.tries.lostTurn === each.turn) {
          if (job.tries.reservation !== undefined) releaseReservedJob(draft, job)
          endLostAttempt(draft, draft.tables.queues.index(key).get(each.id) ?? job, each, namespace, counts)
        }
      }
      tidyAfter(draft, key, ends.length, namespace, counts)
    },
    ({ ends }) => needOfEnds(ends),
  ),
}

function needOfEnds(ends: readonly AttemptReport[]): LevelRequirement | undefined {
  const what = 'RetryLaterError with after, data or a commit'
  return ends.some(isStep) ? { what, level: levelFor('jobFlows') } : undefined
}

function isPostponed(end: AttemptReport): end is AttemptReport & { readonly delayMs: number } {
  return end.delayMs !== undefined
}

function tidyAfter(draft: StoreDraft, key: string, ends: number, namespace: string | undefined, counts: QueueTotalsDelta): void {
  if (ends === 0) return
  /** Update the queue's totals, and drop up to two finished jobs that are past their retention for each report. */
  settleQueue(draft, key, 2 * ends, counts)
  /** The new results and errors may have taken the namespace over its limit. */
  evictCompletedJobs(draft, namespace, noGrowth)
}

function takeJobs(
  draft: StoreDraft,
  key: string,
  { take, prefetch }: { readonly take: number; readonly prefetch: number },
  hold: JobHold,
  leaseMs: number,
): void {
  const { queues } = draft.tables
  const most = Math.min(take + prefetch, countStartableJobs(queues, key, draft.atMs))
  let taken = 0
  // The response carries the data, so its size is bounded too.
  for (let bytes = 0; taken < most && bytes < dataBytesMax;) {
    const job = nextFor(queues, key, hold.lease)
    if (job === undefined || (job.tries.leaseMsMin ?? 0) > leaseMs) break
    // A crash counts against every job of the worker. So a job that has lost a worker waits for a free slot, and being held can
    // never make it dead.
    if (taken >= take && (job.tries.losses > 0 || job.tries.lostTurn !== undefined)) break
    // A dependency may have been retried or replaced since it let the job go.
    if (job.flow !== undefined && queues.dependencies.pendingOf(job) > 0) {
      holdJob(draft, job)
      continue
    }
    taken++
    bytes += job.data.length
    writeJob(draft, withJobState(job, 'active', draft.atMs, withNextAttempt(job.tries), hold))
    // The group's next job is starting, so stop accepting a late success of its lost job, which would commit out of order.
    const lost = job.group === '' ? undefined : queues.index(key).lostIn(job.group)
    if (lost !== undefined) writeJob(draft, withJobState(lost, lost.state, lost.atMs, withoutLostTurn(lost.tries)))
  }
  const record = queues.record(key)
  if (taken > 0 && record?.settings.rateMax !== undefined) writeQueue(draft, key, withStarts(record, draft.atMs, taken))
}

function endAttempt(
  draft: StoreDraft,
  job: JobRecord,
  end: AttemptReport,
  namespace: string | undefined,
  counts: QueueTotalsDelta,
): void {
  const { outcome } = end
  // A revoked job was cancelled or replaced during the attempt, so its outcome is ignored. `released` and `unstarted` come from a
  // worker that is stopping, and are not failures. `final` is a failure that allows no retry.
  if (isRevoked(job)) endRevoked(draft, job)
  else if (isSuccess(end)) {
    const error = tryToSucceed(draft, job, end, namespace, counts)
    if (error === undefined) return
    failAttempt(draft, job, triesWithError(draft, job, namespace, 'commit', { ...end, error, stack: '' }), 'retry', counts)
  } else if (isPostponed(end)) postponeJob(draft, job, end.delayMs)
  else if (outcome === 'released') requeueAtFront(draft, job, job.tries)
  else if (outcome === 'unstarted') requeueAtFront(draft, job, { ...job.tries, attempt: job.tries.attempt - 1 })
  else if (outcome === 'final') failAttempt(draft, job, triesWithError(draft, job, namespace, 'failed', end), 'final', counts)
  else if (outcome !== 'completed') failAttempt(draft, job, triesWithError(draft, job, namespace, outcome, end), 'retry', counts)
}

/**
 * Applies a late report from a worker that lost its lease. The outage itself may have caused a failure, so the error is recorded,
 * but only a `final` one ends the job.
 */
function endLostAttempt(
  draft: StoreDraft,
  job: JobRecord,
  end: AttemptReport,
  namespace: string | undefined,
  counts: QueueTotalsDelta,
): void {
  const { outcome } = end
  // A step leaves the job unfinished, so it counts only while the job is still first in its group.
  const isInLine = job.state === 'waiting' || job.state === 'delayed'
  if (outcome === 'completed' || (isStep(end) && isInLine)) tryToSucceed(draft, job, end, namespace, counts)
  if (!isFailure(end)) return
  const tries = withoutLostTurn(triesWithError(draft, job, namespace, outcome === 'timeout' ? outcome : 'failed', end))
  if (outcome === 'final' && job.state !== 'dead') failAttempt(draft, job, tries, 'final', counts)
  else writeJob(draft, withJobState(job, job.state, job.atMs, tries))
}

/** Completes the job or its step, with the key-value changes. If those are rejected, changes nothing and returns the reason. */
function tryToSucceed(
  draft: StoreDraft,
  job: JobRecord,
  end: AttemptReport,
  namespace: string | undefined,
  counts: QueueTotalsDelta,
): string | undefined {
  const { result, error, keys } = end
  if (end.lacksMemory) return `the managers have no memory for the ${end.step ? 'step' : 'keys'} (ERR_SKEIN_TOO_LARGE)`
  if (isPostponed(end)) {
    const tries = withoutLostTurn(error === undefined ? job.tries : triesWithError(draft, job, namespace, 'failed', end))
    return tryToSaveStep(draft, { ...job, tries }, end, namespace)
  }
  const rejection = keys && tryToChangeKeys(draft, keys, namespace)
  if (rejection !== undefined) return rejection
  counts.completed = (counts.completed ?? 0) + 1
  completeJob(
    draft,
    job,
    error === undefined ? job.tries : triesWithError(draft, job, namespace, 'result', end),
    result && asText(result),
  )
  return undefined
}

function triesWithError(
  draft: StoreDraft,
  job: JobRecord,
  namespace: string | undefined,
  reason: JobError['reason'],
  { error = '', stack, errorsMax }: Pick<AttemptReport, 'error' | 'stack' | 'errorsMax'>,
): JobAttempts {
  const { tables } = draft
  if (errorsMax !== undefined) {
    const { errors } = errorsMax === 0 ? noAttempts : withError(draft, job, reason, error)
    return { ...job.tries, errors: errors.length > errorsMax ? errors.slice(-errorsMax) : errors }
  }
  // An attempt must be able to end even when the store is full, so keep only the latest error, truncated.
  if (!hasQueueCapacity(tables, namespace, noGrowth))
    return { ...job.tries, errors: withError(draft, job, reason, error.slice(0, 60).toWellFormed()).errors.slice(-1) }
  // Dead jobs are never evicted for space, so stack traces are added only while half of the space is free, or can be freed.
  const [used, spent] = [tables.queues.use.bytes.of(namespace), tables.queues.spent.bytes.of(namespace)]
  return withError(
    draft,
    job,
    reason,
    error,
    hasQueueCapacity(tables, namespace, { jobs: 0, bytes: used - 2 * spent }) ? stack : '',
  )
}

/**
 * Builds the store's immutable records of queue jobs. Equal parts are shared between records, which halves the memory of a long
 * queue. Pure.
 */
import { isDeepStrictEqual } from 'node:util'
import type { JobAttempts, JobHold, JobPolicy, JobRecord, QueueJobState } from '../../../../model/apps/queue.js'

/**
 * A placeholder lease id. A backup has no leases, so it stores this for a cancelled or replaced job whose attempt was still
 * running.
 */
export const noLease = ''

export const noAttempts: JobAttempts = Object.freeze({ attempt: 0, failures: 0, losses: 0, errors: Object.freeze([]) })
const triedOnce: JobAttempts = Object.freeze({ ...noAttempts, attempt: 1 })

/**
 * Copies the job with a new state. Its `hold` (the worker that runs it) and `result` are cleared unless they are given. The
 * fields are listed, because a spread is several times slower on a frozen object.
 */
export function withJobState(
  job: JobRecord,
  state: QueueJobState,
  atMs: number,
  tries = job.tries,
  hold: JobHold | undefined = undefined,
  result = '',
): JobRecord {
  const { queue, id, seq, data, priority, group, policy, addedAtMs, addedIn, flow } = job
  return { queue, id, seq, data, priority, group, policy, addedAtMs, addedIn, state, atMs, tries, hold, result, flow }
}

export function withNextAttempt(tries: JobAttempts): JobAttempts {
  return tries === noAttempts ? triedOnce : { ...withoutLostTurn(tries), attempt: tries.attempt + 1 }
}

/** Forgets the attempt whose worker lost its lease (`lostTurn`), so that a late report of its success is ignored. */
export function withoutLostTurn(tries: JobAttempts): JobAttempts {
  if (tries.lostTurn === undefined) return tries
  const { lostTurn: _, ...rest } = withoutReservation(tries)
  return rest
}

/** Removes the reservation, which keeps a job from other workers while its lost worker may still report a result. */
export function withoutReservation({ reservation: _, ...rest }: JobAttempts): JobAttempts {
  return rest
}

let lastFailed = noAttempts

/** Counts a failure. Jobs without stored errors, which a full cluster has in bulk, share the result with the previous one. */
export function withFailure(tries: JobAttempts): JobAttempts {
  const failed = { ...tries, failures: tries.failures + 1 }
  if (tries.errors.length > 0) return failed
  if (!isDeepStrictEqual(failed, lastFailed)) lastFailed = Object.freeze(failed)
  return lastFailed
}

/** A policy is `[attemptsMax, backoffMs, backoffMaxMs, timeoutMs]`. */
let lastPolicy: JobPolicy = [0, 0, 0, 0]

/** Returns the previous policy array if it is equal to this one. Consecutive jobs nearly always have the same policy. */
export function internPolicy(policy: JobPolicy): JobPolicy {
  const last = lastPolicy
  if (policy[0] !== last[0] || policy[1] !== last[1] || policy[2] !== last[2] || policy[3] !== last[3]) lastPolicy = policy
  return lastPolicy
}

/** Marks whether the job's dependencies hold it back. */
export function withHeld(job: JobRecord, isHeld: boolean): JobRecord {
  return job.flow === undefined || job.flow.isHeld === isHeld ? job : { ...job, flow: { after: job.flow.after, isHeld } }
}

/** Makes the records of jobs. Equal parts are shared between records, which halves the memory of a long queue. Pure. */
import type { Hold, JobPolicy, JobRecord, QueueJobState, Tries } from '../../../../model/apps/queue.js'

/** The lease of a revoked hold that came from a backup. */
export const noLease = ''

export const untried: Tries = Object.freeze({ attempt: 0, failures: 0, losses: 0, errors: Object.freeze([]) })
const triedOnce: Tries = Object.freeze({ ...untried, attempt: 1 })

/** Not a spread, which is several times slower on a frozen object. */
export function moved(
  job: JobRecord,
  state: QueueJobState,
  atMs: number,
  tries = job.tries,
  hold: Hold | undefined = undefined,
  result = '',
): JobRecord {
  const { queue, id, seq, data, priority, group, policy, addedAtMs, addedIn } = job
  return { queue, id, seq, data, priority, group, policy, addedAtMs, addedIn, state, atMs, tries, hold, result }
}

export function started(tries: Tries): Tries {
  return tries === untried ? triedOnce : { ...withoutLostTurn(tries), attempt: tries.attempt + 1 }
}

/** From now on, no late success counts. */
export function withoutLostTurn(tries: Tries): Tries {
  if (tries.lostTurn === undefined) return tries
  const { lostTurn: _, ...rest } = unreserved(tries)
  return rest
}

export function unreserved({ reservation: _, ...rest }: Tries): Tries {
  return rest
}

let lastPolicy: JobPolicy = [0, 0, 0, 0]

/** Neighbouring jobs nearly always have the same policy. */
export function shared(policy: JobPolicy): JobPolicy {
  const last = lastPolicy
  if (policy[0] !== last[0] || policy[1] !== last[1] || policy[2] !== last[2] || policy[3] !== last[3]) lastPolicy = policy
  return lastPolicy
}

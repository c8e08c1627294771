/** The one operation of a worker: it ends attempts and takes the next jobs. Pure. */

import { keyIn } from '../../../model/lease.js'
import { asText, dataBytesMax, endOutcomes, type JobError, type JobRecord, type Tries } from '../../../model/queue.js'
import { array, bytes, natural, object, oneOf, optional, type Read, string } from '../../../wire/decode.js'
import type { Draft } from '../../draft.js'
import { leaseOf } from '../lease/ops.js'
import { operationInNamespace } from '../namespace/operation.js'
import { moved, started } from './job.js'
import { keyChanges, tryToChangeKeys } from './key-changes.js'
import { type Counts, fail, finish, putBack, settle, withError, writeJob } from './moves.js'
import { nextFor, startable } from './queries.js'
import { evict, hasRoom } from './room.js'

const end = object({
  id: string,
  turn: string,
  outcome: oneOf(...endOutcomes),
  result: optional(bytes),
  error: optional(string),
  keys: optional(keyChanges),
})
type End = Read<typeof end>

const nothing = { jobs: 0, bytes: 0 }

export const workOps = {
  /** Ignores the end of an attempt that no longer holds its job. `QueueView.takenIn` has the jobs that were taken. */
  'queue.exchange': operationInNamespace(
    { level: 5, isAnonymous: true, fields: { queue: string, lease: string, turn: string, ends: array(end), take: natural } },
    (draft, { queue, lease, turn, ends, take, namespace }) => {
      const [{ queues }, key, { node }] = [draft.tables, keyIn(namespace, queue), leaseOf(draft, lease, namespace)]
      const counts: Counts = {}
      for (const each of ends) {
        const job = queues.index(key).get(each.id)
        if (job?.hold?.lease === lease && job.hold.turn === each.turn) endAttempt(draft, job, each, namespace, counts)
      }
      if (ends.length > 0) {
        settle(draft, key, 2 * ends.length, counts)
        evict(draft, namespace, nothing)
      }
      // A repetition may come after the store has forgotten the request's id.
      if (queues.takenIn(lease, turn).length > 0) return
      const hold = { lease, node, turn }
      // The answer carries the data, so its size is bounded too.
      for (let left = Math.min(take, startable(queues, key)), bytes = 0; left > 0 && bytes < dataBytesMax; left--) {
        const job = nextFor(queues, key, lease)
        if (job === undefined) return
        bytes += job.data.length
        writeJob(draft, moved(job, 'active', draft.atMs, started(job.tries), hold))
      }
    },
  ),
}

function endAttempt(draft: Draft, job: JobRecord, end: End, namespace: string | undefined, counts: Counts): void {
  const { outcome, result, error, keys } = end
  const noted = (reason: JobError['reason'], message = ''): Tries => {
    const tries = withError(draft, job, reason, message)
    // An attempt must be able to end in a full store, so errors give way there.
    if (hasRoom(draft.tables, namespace, nothing)) return tries
    return { ...tries, errors: withError(draft, job, reason, message.slice(0, 60).toWellFormed()).errors.slice(-1) }
  }
  const refusal = outcome === 'completed' && keys !== undefined ? tryToChangeKeys(draft, keys, namespace) : undefined
  if (outcome === 'released') putBack(draft, job, job.tries)
  else if (outcome === 'unstarted') putBack(draft, job, { ...job.tries, attempt: job.tries.attempt - 1 })
  else if (outcome === 'final') fail(draft, job, noted('failed', error), 'final', counts)
  else if (outcome !== 'completed') fail(draft, job, noted(outcome, error), 'retry', counts)
  else if (refusal !== undefined) fail(draft, job, noted('commit', refusal), 'retry', counts)
  else {
    counts.completed = (counts.completed ?? 0) + 1
    finish(draft, job, 'completed', error === undefined ? job.tries : noted('result', error), result && asText(result))
  }
}

/** Writes new jobs, and the records of new queues. Every manager applies this. Pure. */

import { keyIn } from '../../../../model/apps/lease.js'
import { asText, isFinished, type JobFlow, type JobRecord, type NewJob } from '../../../../model/apps/queue.js'
import type { StoreDraft } from '../../draft.js'
import { admitQueue } from './capacity.js'
import { internPolicy, noAttempts } from './job.js'
import { hasJobHistory } from './queries.js'
import { emptyQueue, entering, writeJob, writeQueue } from './transitions.js'

interface Appended {
  readonly job: NewJob
  readonly flow: JobFlow | undefined
  readonly addedIn?: number | undefined
}

/** Returns the first new `seq`. @throws {SkeinError} ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TOO_LARGE for a new queue */
export function appendJobs(draft: StoreDraft, namespace: string | undefined, name: string, jobs: readonly Appended[]): number {
  const { queues } = draft.tables
  const key = keyIn(namespace, name)
  const was = existingOrNewQueue(draft, name, namespace)
  let seq = was.nextSeq
  // Reuse the index's key string, so that all jobs of the queue share one copy in memory.
  for (const each of jobs) writeJob(draft, entering(draft, newRecord(draft, queues.index(key).key || key, seq++, each)))
  writeQueue(draft, key, { ...was, nextSeq: seq, added: was.added + jobs.length })
  return was.nextSeq
}

export function existingOrNewQueue(draft: StoreDraft, name: string, namespace: string | undefined) {
  const found = draft.tables.queues.record(keyIn(namespace, name))
  if (found === undefined) admitQueue(draft, namespace, name)
  return found ?? emptyQueue(name, namespace)
}

/**
 * The log index that distinguishes a new job from others with its id. A job that is replaced before it finishes has no result, so
 * the replacement inherits its index, and its callers get the replacement's result.
 */
export function addedInOf(draft: StoreDraft, replaced?: JobRecord): number {
  if (replaced !== undefined && !isFinished(replaced)) return replaced.addedIn
  return hasJobHistory(draft.tables) ? draft.version : 0
}

function newRecord(
  draft: StoreDraft,
  queue: string,
  seq: number,
  { job, flow, addedIn = addedInOf(draft) }: Appended,
): JobRecord {
  const [id, data, delayMs, priority, group, policy] = job
  return {
    queue,
    id,
    seq,
    data: asText(data),
    priority,
    group,
    policy: internPolicy(policy),
    addedAtMs: draft.atMs,
    addedIn,
    state: 'blocked',
    atMs: draft.atMs + delayMs,
    tries: noAttempts,
    // If the replaced job still runs, the new job takes over its revoked hold, and stays blocked until that attempt ends.
    hold: draft.tables.queues.index(queue).get(id)?.hold,
    result: '',
    flow,
  }
}

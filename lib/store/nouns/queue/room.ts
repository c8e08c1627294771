/** Keeps the jobs within their limits. Completed jobs give way to new ones. Pure. */
import { SkeinError } from '../../../base/errors.js'
import { nameKey } from '../../../model/lease.js'
import { jobsBytesMax, jobsMax, queuesMax } from '../../../model/queue.js'
import type { Draft } from '../../draft.js'
import type { TallyView } from '../../tally.js'
import type { View } from '../../view.js'
import { quotaOf } from '../namespace/quotas.js'
import { checkRoom, tenantsMax } from '../namespace/room.js'
import { dropJob, writeQueue } from './moves.js'

export interface Amount {
  readonly jobs: number
  readonly bytes: number
}

const inAll = (tally: TallyView): number => tally.of(undefined) + tally.ofTenants

/** What a namespace may still add. Negative if it holds too much. */
function roomOf(view: View, namespace: string | undefined, quota: 'queueJobs' | 'queueBytes'): number {
  const [tally, clusterMax] = quota === 'queueJobs' ? [view.queues.use.jobs, jobsMax] : [view.queues.use.bytes, jobsBytesMax]
  const inCluster = clusterMax - inAll(tally)
  if (namespace === undefined) return inCluster
  const inQuota = (quotaOf(view, namespace, quota) ?? clusterMax) - tally.of(namespace)
  return Math.min(inCluster, inQuota, tenantsMax[quota] - tally.ofTenants)
}

export function hasRoom(view: View, namespace: string | undefined, more: Amount): boolean {
  return more.jobs <= roomOf(view, namespace, 'queueJobs') && more.bytes <= roomOf(view, namespace, 'queueBytes')
}

/** Drops completed jobs of the namespace until `more` fits, or none is left. */
export function evict(draft: Draft, namespace: string | undefined, more: Amount): void {
  const { tables } = draft
  if (hasRoom(tables, namespace, more)) return
  for (const record of tables.queues.allIn(namespace)) {
    const key = nameKey(record)
    const oldest = () => (hasRoom(tables, namespace, more) ? undefined : tables.queues.index(key).first('completed'))
    if (oldest() === undefined) continue
    for (let job = oldest(); job !== undefined; job = oldest()) dropJob(draft, job)
    writeQueue(draft, key, record)
  }
}

/** @throws {SkeinError} ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TOO_LARGE */
export function makeRoom(draft: Draft, namespace: string | undefined, queue: string, more: Amount): void {
  evict(draft, namespace, more)
  if (hasRoom(draft.tables, namespace, more)) return
  if (namespace !== undefined) {
    const [{ tables }, subject] = [draft, `queue ${queue}`]
    checkRoom(tables, namespace, 'queueJobs', tables.queues.use.jobs, { subject, more: more.jobs })
    checkRoom(tables, namespace, 'queueBytes', tables.queues.use.bytes, { subject, more: more.bytes })
  }
  const isCount = inAll(draft.tables.queues.use.jobs) + more.jobs > jobsMax
  const [what, limit, most] = isCount ? ['jobs', jobsMax, `${jobsMax} jobs`] : ['bytes of jobs', jobsBytesMax, '256 MiB of jobs']
  const words = `queue ${queue}: the cluster holds at most ${most}; add workers, or remove jobs with skein queue purge`
  // The real size would tell of other namespaces.
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what, size: limit + 1, limit })
}

/** Call this before a queue's first record is written. @throws {SkeinError} ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TOO_LARGE */
export function admitQueue(view: View, namespace: string | undefined, queue: string): void {
  if (namespace !== undefined)
    checkRoom(view, namespace, 'queues', view.queues.use.queues, { subject: `queue ${queue}`, more: 1 })
  if (view.queues.use.queues.of(namespace) < queuesMax) return
  const words = `queue ${queue}: a namespace has at most ${queuesMax} queues; purge unused ones, or use groups within one queue`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'queues', size: queuesMax + 1, limit: queuesMax })
}

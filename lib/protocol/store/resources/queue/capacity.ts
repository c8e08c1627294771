/**
 * Enforces the limits on queues and jobs while a manager applies a command. Limits exist for the cluster, for each tenant (a
 * namespace other than `default`, which is passed as undefined) and for all tenants together. Completed and cancelled ("spent")
 * jobs are evicted before a new job is rejected. Pure.
 */
import { SkeinError } from '../../../../base/errors.js'
import { nameKey } from '../../../../model/apps/lease.js'
import { jobsBytesMax, jobsMax, type QueueRecord, queuesMax } from '../../../../model/apps/queue.js'
import type { NamespaceCounts } from '../../collections/namespace-counter.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { checkTenantCapacity, tenantsMax } from '../namespace/capacity.js'
import { canReclaimHistory } from '../namespace/history.js'
import { fitsQuota, quotaOf } from '../namespace/quotas.js'
import { dropFinished, writeQueue } from './transitions.js'

export interface QueueSize {
  readonly jobs: number
  readonly bytes: number
}

const quotaOfUnit = { jobs: 'queueJobs', bytes: 'queueBytes' } as const

const clusterTotal = (counts: NamespaceCounts): number => counts.of(undefined) + counts.ofTenants

/** What a namespace may still add. Negative if it holds too much. */
function remainingCapacity(view: StoreView, namespace: string | undefined, quota: 'queueJobs' | 'queueBytes'): number {
  const [counts, clusterMax] = quota === 'queueJobs' ? [view.queues.use.jobs, jobsMax] : [view.queues.use.bytes, jobsBytesMax]
  const inCluster = clusterMax - clusterTotal(counts)
  if (namespace === undefined) return inCluster
  const inQuota = (quotaOf(view, namespace, quota) ?? clusterMax) - counts.of(namespace)
  return Math.min(inCluster, inQuota, tenantsMax[quota] - counts.ofTenants)
}

/** The part of a namespace's storage for jobs that `size` takes, by number or by bytes, whichever is larger. */
export function shareOfQueueStorage(view: StoreView, namespace: string | undefined, size: QueueSize): number {
  const limitOf = (quota: 'queueJobs' | 'queueBytes', clusterMax: number): number =>
    namespace === undefined ? clusterMax : Math.min(quotaOf(view, namespace, quota) ?? clusterMax, tenantsMax[quota])
  return Math.max(size.jobs / limitOf('queueJobs', jobsMax), size.bytes / limitOf('queueBytes', jobsBytesMax))
}

export function hasQueueCapacity(view: StoreView, namespace: string | undefined, more: QueueSize): boolean {
  return (
    more.jobs <= remainingCapacity(view, namespace, 'queueJobs') && more.bytes <= remainingCapacity(view, namespace, 'queueBytes')
  )
}

/** Evicts spent jobs until `more` fits, or none is left. Another namespace's jobs are evicted only at a limit that both share. */
export function evictCompletedJobs(draft: StoreDraft, namespace: string | undefined, more: QueueSize): void {
  const { tables } = draft
  const fits = (): boolean => hasQueueCapacity(tables, namespace, more)
  if (fits()) return
  const fitsOwn = (): boolean =>
    (['jobs', 'bytes'] as const).every(
      (unit) => tables.queues.use[unit].of(namespace) + more[unit] <= (quotaOf(tables, namespace, quotaOfUnit[unit]) ?? Infinity),
    )
  /**
   * First get within the namespace's own quota. Below the feature level that allows evicting from other namespaces, its own jobs
   * must free the shared capacity too.
   */
  dropSpent(draft, namespace, canReclaimHistory(tables) ? fitsOwn : fits)
  if (!canReclaimHistory(tables) || !fitsOwn()) return
  for (const unit of ['jobs', 'bytes'] as const) evictShared(draft, namespace, unit, more[unit])
}

/** Frees capacity under a shared limit. Evicts first from the namespace with the most spent jobs, or bytes of them. */
function evictShared(draft: StoreDraft, namespace: string | undefined, unit: keyof QueueSize, more: number): void {
  const { tables } = draft
  const quota = quotaOfUnit[unit]
  const [used, spent] = [tables.queues.use[unit], tables.queues.spent[unit]]
  const fits = (): boolean => more <= remainingCapacity(tables, namespace, quota)
  while (!fits()) {
    const tenant = spent.largestTenant()
    const exceedsTenantsLimit = namespace !== undefined && used.ofTenants + more > tenantsMax[quota]
    // Evicting from `default` (undefined) does not help with the limit on all tenants together.
    const victimNamespace = exceedsTenantsLimit || spent.of(tenant) > spent.of(undefined) ? tenant : undefined
    const before = spent.of(victimNamespace)
    if (victimNamespace !== undefined || !exceedsTenantsLimit) dropSpent(draft, victimNamespace, fits)
    if (spent.of(victimNamespace) === before) return
  }
}

function dropSpent(draft: StoreDraft, namespace: string | undefined, isEnough: () => boolean): void {
  const { tables } = draft
  for (const record of tables.queues.allIn(namespace)) {
    const key = nameKey(record)
    const oldest = () => (isEnough() ? undefined : tables.queues.index(key).firstSpent)
    if (oldest() === undefined) continue
    for (let job = oldest(); job !== undefined; job = oldest()) dropFinished(draft, job)
    writeQueue(draft, key, record)
  }
}

/** @throws {SkeinError} ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TOO_LARGE */
export function reclaimQueueCapacity(draft: StoreDraft, namespace: string | undefined, queue: string, more: QueueSize): void {
  evictCompletedJobs(draft, namespace, more)
  if (hasQueueCapacity(draft.tables, namespace, more)) return
  if (namespace !== undefined) {
    const { tables } = draft
    const subject = `queue ${queue}`
    checkTenantCapacity(tables, namespace, 'queueJobs', tables.queues.use.jobs, { subject, more: more.jobs })
    checkTenantCapacity(tables, namespace, 'queueBytes', tables.queues.use.bytes, { subject, more: more.bytes })
  }
  const isCount = clusterTotal(draft.tables.queues.use.jobs) + more.jobs > jobsMax
  const [what, limit, most] = isCount ? ['jobs', jobsMax, `${jobsMax} jobs`] : ['bytes of jobs', jobsBytesMax, '256 MiB of jobs']
  const message = `queue ${queue}: the cluster holds at most ${most}; add workers, or remove jobs with skein queue purge`
  // Report `limit + 1`, because the real size would reveal the usage of other namespaces.
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what, size: limit + 1, limit })
}

/** Like `reclaimQueueCapacity`, for jobs that the command has written already. */
export function checkWrittenJobs(draft: StoreDraft, namespace: string | undefined, queue: string): void {
  evictCompletedJobs(draft, namespace, { jobs: 0, bytes: 0 })
  const isOver = (quota: 'queueJobs' | 'queueBytes'): number => Number(remainingCapacity(draft.tables, namespace, quota) < 0)
  // A quota rejects only growth, so this names the limit that is exceeded.
  reclaimQueueCapacity(draft, namespace, queue, { jobs: isOver('queueJobs'), bytes: isOver('queueBytes') })
}

/** Call this before a queue's first record is written. @throws {SkeinError} ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TOO_LARGE */
export function admitQueue(draft: StoreDraft, namespace: string | undefined, queue: string): void {
  const view = draft.tables
  if (canReclaimHistory(view)) evictQueue(draft, namespace)
  if (namespace !== undefined)
    checkTenantCapacity(view, namespace, 'queues', view.queues.use.queues, { subject: `queue ${queue}`, more: 1 })
  if (view.queues.use.queues.of(namespace) < queuesMax) return
  const message = `queue ${queue}: a namespace has at most ${queuesMax} queues; purge unused ones, or use groups within one queue`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'queues', size: queuesMax + 1, limit: queuesMax })
}

/** At a limit on the number of queues, evicts one queue that has only spent jobs and no settings or schedules. */
function evictQueue(draft: StoreDraft, namespace: string | undefined): void {
  const { queues } = draft.tables
  const isOwnLimit = !fitsQuota(draft.tables, namespace, 'queues', 1) || queues.use.queues.of(namespace) >= queuesMax
  if (!isOwnLimit && (namespace === undefined || queues.use.queues.ofTenants < tenantsMax.queues)) return
  const indexOf = (record: QueueRecord) => queues.index(nameKey(record))
  const ageOf = (record: QueueRecord): number => indexOf(record).firstSpent?.atMs ?? 0
  // Prefer the namespace with the most queues, and then the queue with the oldest spent job.
  const [spent] = (isOwnLimit ? [...queues.allIn(namespace)] : [...queues.all()].filter((each) => each.namespace !== undefined))
    .filter((each) => !each.isPaused && Object.keys(each.settings).length === 0 && indexOf(each).spent === indexOf(each).size)
    .filter((each) => queues.schedules.countOf(nameKey(each)) === 0)
    .sort((a, b) => queues.use.queues.of(b.namespace) - queues.use.queues.of(a.namespace) || ageOf(a) - ageOf(b))
  if (spent === undefined) return
  for (const state of ['completed', 'cancelled'] as const)
    for (const job of indexOf(spent).slice(state, Infinity)) dropFinished(draft, job)
  /** This deletes the record, because the queue is now empty. */
  writeQueue(draft, nameKey(spent), spent)
}

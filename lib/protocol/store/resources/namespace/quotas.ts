/**
 * Defines every namespace quota, with its unit, its default and how its usage is counted, and checks writes against them. The
 * namespace `default` has no quotas.
 */

import { SkeinError } from '../../../../base/errors.js'
import { formatMemory } from '../../../../base/text/size-text.js'
import { sumBy } from '../../../../base/values/sum.js'
import type { Quota, QuotaName, QuotaUse } from '../../../../model/tenants/quota.js'
import type { StoreView } from '../../view.js'
import { volumeBytesIn } from '../disk/queries.js'
import { releaseBytesIn } from '../release/queries.js'
import { copiesInNamespace } from '../transfer/queries.js'
import { demandIn, labelBytes, type QuotaDemand } from './demand.js'
import { canReclaimHistory } from './history.js'
import { volumeCountIn } from './volume-count.js'

interface QuotaDefinition {
  readonly unit: QuotaUse['unit']
  /**
   * The limit if the admin sets none; unlimited if omitted. Every manager uses it when applying the log, so changing it needs a
   * new feature level.
   */
  readonly default?: number
  /** Counts the usage, without reading other namespaces' rows. Omitted if the tables do not record it. */
  readonly used?: (view: StoreView, namespace: string) => number
  /** Names the old data that is dropped automatically before the quota rejects a write. */
  readonly reclaims?: string
}

/** Rollouts, one-off commands, the leader's rollbacks and deploys that are under way may take a namespace this far over its quota. */
export const surgeFactor = 2

const mebibyte = 1024 * 1024

const [oldReleases, completedJobs] = ['old releases', 'completed jobs']

/** Counts a quota by the namespace's demand: what its service specs ask for, whether or not the tasks run. */
const demanded = (name: keyof QuotaDemand) => (view: StoreView, namespace: string) =>
  inUnit(name, demandIn(view, namespace)[name])

export const quotas: Readonly<Record<keyof Quota, QuotaDefinition>> = {
  cpus: { unit: 'cpus', used: demanded('cpus') },
  memoryBytes: { unit: 'bytes', used: demanded('memoryBytes') },
  limitCpus: { unit: 'cpus', used: demanded('limitCpus') },
  limitMemoryBytes: { unit: 'bytes', used: demanded('limitMemoryBytes') },
  tasks: { unit: 'count', default: 1_000, used: demanded('tasks') },
  services: { unit: 'count', default: 200, used: demanded('services') },
  // Each spec counts once per task. A worker also holds five ended tasks of each replica, and all its tasks must fit into 16 MiB.
  specBytes: { unit: 'bytes', default: 2 * mebibyte, used: demanded('specBytes') },
  routes: { unit: 'count', default: 200, used: demanded('routes') },
  ports: { unit: 'count', default: 500, used: demanded('ports') },
  /** The namespace's own `default` network does not count. */
  networks: { unit: 'count', default: 20, used: (view, name) => sumBy(view.networksIn(name), () => 1) - 1 },
  routedNetworks: {
    unit: 'count',
    default: 0,
    used: (view, name) => sumBy(view.networksIn(name), ({ routedSubnet }) => (routedSubnet ? 1 : 0)),
  },
  volumes: { unit: 'count', default: 500, used: volumeCountIn },
  volumeBytes: { unit: 'bytes', used: (view, name) => volumeBytesIn(view, name) },
  // Let's Encrypt takes 300 orders of one account in three hours.
  acmeOrders: { unit: 'count', default: 20 },
  accessKeys: { unit: 'count', default: 100, used: (view, name) => view.accessKeyCountIn(name) },
  secrets: { unit: 'count', reclaims: oldReleases, default: 500, used: (view, name) => sumBy(view.secretsIn(name), () => 1) },
  secretBytes: {
    unit: 'bytes',
    reclaims: oldReleases,
    default: 16 * mebibyte,
    used: (view, name) => sumBy(view.secretsIn(name), ({ sealed, labels }) => sealed.length + labelBytes(labels)),
  },
  volumeCopies: { unit: 'count', default: 100, used: (view, name) => copiesInNamespace(view, name).length },
  volumeCopyBytes: {
    unit: 'bytes',
    default: 50 * 1024 * mebibyte,
    used: (view, name) => sumBy(copiesInNamespace(view, name), ({ sizeBytes }) => sizeBytes),
  },
  configs: { unit: 'count', reclaims: oldReleases, default: 500, used: (view, name) => sumBy(view.configsIn(name), () => 1) },
  configBytes: {
    unit: 'bytes',
    reclaims: oldReleases,
    default: 32 * mebibyte,
    used: (view, name) => sumBy(view.configsIn(name), ({ data, labels }) => data.length + labelBytes(labels)),
  },
  blobs: { unit: 'count', reclaims: oldReleases, default: 2_000, used: (view, name) => sumBy(view.blobsIn(name), () => 1) },
  blobBytes: {
    unit: 'bytes',
    reclaims: oldReleases,
    default: 10_240 * mebibyte,
    used: (view, name) => sumBy(view.blobsIn(name), ({ sizeBytes }) => sizeBytes),
  },
  images: { unit: 'count', reclaims: oldReleases, default: 200, used: (view, name) => sumBy(view.imageTagsIn(name), () => 1) },
  keys: { unit: 'count', default: 100_000, used: (view, name) => view.keyUse.keys.of(name) },
  keyBytes: { unit: 'bytes', default: 16 * mebibyte, used: (view, name) => view.keyUse.keyBytes.of(name) },
  leases: { unit: 'count', default: 1_000, used: (view, name) => view.leases.counts('lease').of(name) },
  locks: { unit: 'count', default: 1_000, used: (view, name) => view.leases.counts('claim').of(name) },
  duties: { unit: 'count', default: 100, used: (view, name) => view.leases.claimedIn(name).length },
  queues: { unit: 'count', reclaims: completedJobs, default: 100, used: (view, name) => view.queues.use.queues.of(name) },
  queueJobs: { unit: 'count', reclaims: completedJobs, default: 100_000, used: (view, name) => view.queues.use.jobs.of(name) },
  queueBytes: {
    unit: 'bytes',
    reclaims: completedJobs,
    default: 16 * mebibyte,
    used: (view, name) => view.queues.use.bytes.of(name),
  },
  machines: { unit: 'count', default: 4, used: (view, name) => view.machines.counts.of(name) },
  machineBytes: { unit: 'bytes', default: 64 * mebibyte, used: (view, name) => view.machines.sizes.of(name) },
  topicBytes: { unit: 'bytes', reclaims: 'old messages', default: 4 * mebibyte },
  releaseBytes: { unit: 'bytes', reclaims: oldReleases, default: 16 * mebibyte, used: releaseBytesIn },
}

export const quotaNames = Object.keys(quotas) as readonly QuotaName[]

/** Undefined where there is no bound, as in `default`. */
export function quotaOf(view: Pick<StoreView, 'namespace'>, namespace: string | undefined, name: QuotaName): number | undefined {
  const record = namespace === undefined ? undefined : view.namespace(namespace)
  return record && (record.quota?.[name] ?? quotas[name].default)
}

export interface QuotaGrowth {
  /** Begins the error's message, such as `secret db-password`. */
  readonly subject: string
  /** What the change adds. A change that adds nothing always passes. */
  readonly more: number
  /** The usage before the change. Default: as the quota's definition counts it. */
  readonly used?: number
}

/** Call this during apply and before the write, so that concurrent calls cannot both pass. @throws {SkeinError} ERR_SKEIN_OVER_QUOTA */
export function rejectOverQuota(view: StoreView, namespace: string | undefined, name: QuotaName, growth: QuotaGrowth): void {
  const limit = quotaOf(view, namespace, name)
  if (namespace === undefined || limit === undefined || growth.more <= 0) return
  const { subject, more, used = quotas[name].used?.(view, namespace) ?? 0 } = growth
  // Sums of fractions of processors are not exact.
  if (used + more <= limit + 1e-9) return
  const [has, adds, most] = [used, more, limit].map((amount) => amountText(name, amount))
  const spent =
    canReclaimHistory(view) && quotas[name].reclaims === oldReleases
      ? ', even without its old releases (the last good release stays)'
      : ''
  const message = `${subject}: over the quota ${name} of namespace ${namespace}, which uses ${has} of ${most} and would need ${adds} more${spent}; use less, or ask the cluster's admin for skein namespace update ${namespace} --quota ${name}=…`
  throw new SkeinError('ERR_SKEIN_OVER_QUOTA', message, { namespace, quota: name, limit, used, more, subject })
}

export function fitsQuota(view: StoreView, namespace: string | undefined, name: QuotaName, more: number): boolean {
  const limit = quotaOf(view, namespace, name)
  return (
    namespace === undefined || limit === undefined || more <= 0 || (quotas[name].used?.(view, namespace) ?? 0) + more <= limit
  )
}

/** True if this total demand is within `surgeFactor` times the quota. */
export function fitsSurge(view: StoreView, namespace: string, name: keyof QuotaDemand, demand: number): boolean {
  return inUnit(name, demand) <= surgeFactor * (quotaOf(view, namespace, name) ?? Number.POSITIVE_INFINITY)
}

export function usageOf(view: StoreView, namespace: string): Readonly<Record<QuotaName, QuotaUse>> {
  const entries = quotaNames.map((name) => {
    const { unit, used, reclaims: history } = quotas[name]
    const limit = quotaOf(view, namespace, name)
    return [
      name,
      {
        unit,
        ...(used && { used: used(view, namespace) }),
        ...(limit !== undefined && { limit }),
        ...(history && canReclaimHistory(view) && { reclaims: history }),
      },
    ]
  })
  return Object.fromEntries(entries) as Record<QuotaName, QuotaUse>
}

/** Converts CPU from billionths of a core to cores. Other amounts are already in the quota's unit. */
export function inUnit(name: keyof QuotaDemand, amount: number): number {
  return quotas[name].unit === 'cpus' ? amount / 1e9 : amount
}

export function amountText(name: QuotaName, amount: number): string {
  return quotas[name].unit === 'bytes' ? formatMemory(amount) : String(amount)
}

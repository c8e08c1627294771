/**
 * Limits how much replicated state, such as keys, locks and queue jobs, a tenant (a namespace other than `default`) can add. A
 * write must fit both the tenant's own quota and a limit that all tenants share.
 */
import { SkeinError } from '../../../../base/errors.js'
import { tenantsMachinesMax } from '../../../../model/apps/machine.js'
import { jobsBytesMax, jobsMax } from '../../../../model/apps/queue.js'
import type { NamespaceCounts } from '../../collections/namespace-counter.js'
import type { StoreView } from '../../view.js'
import { amountText, type QuotaGrowth, rejectOverQuota } from './quotas.js'

/** Every manager holds all of this in memory. `default` has limits of its own, so tenants can take nothing from it. */
export const tenantsMax = {
  keys: 2_000_000,
  keyBytes: 512 * 1024 * 1024,
  leases: 20_000,
  locks: 20_000,
  duties: 10_000,
  queues: 10_000,
  // Half of the cluster's limits, so that the other half stays with `default`.
  queueJobs: jobsMax / 2,
  queueBytes: jobsBytesMax / 2,
  machines: tenantsMachinesMax,
  machineBytes: 1024 * 1024 * 1024,
} as const

/** @throws {SkeinError} ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_TOO_LARGE */
export function checkTenantCapacity(
  view: StoreView,
  namespace: string,
  name: keyof typeof tenantsMax,
  counts: NamespaceCounts,
  growth: QuotaGrowth,
): void {
  rejectOverQuota(view, namespace, name, growth)
  const limit = tenantsMax[name]
  if (growth.more <= 0 || counts.ofTenants + growth.more <= limit) return
  const message = `${growth.subject}: all namespaces together have reached the limit of ${amountText(name, limit)} on ${name}; use less, or ask the cluster's admin to make room`
  // Reporting the real size would reveal other namespaces' usage.
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: `${name} of all namespaces`, size: limit + 1, limit })
}

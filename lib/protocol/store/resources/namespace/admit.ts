/**
 * Admission control for services. A service of a tenant (a namespace other than `default`) must satisfy its isolation rules, its
 * quotas and its grants, the host names and ports assigned to it. A service of `default` must only avoid other namespaces'
 * grants.
 */

import { SkeinError } from '../../../../base/errors.js'
import { supports } from '../../../../model/capabilities.js'
import { isOneOff } from '../../../../model/spec/one-off.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../../../../model/spec/service.js'
import { isClaimed, type QuotaCredit } from '../../../../model/stacks/release.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import {
  closedSettingViolations,
  grantViolations,
  groupsOfSpec,
  rejectViolations,
  specViolations,
} from '../../../../model/tenants/isolation.js'
import type { Namespace } from '../../../../model/tenants/namespace.js'
import { resourcesIn } from '../../../../model/tenants/task-defaults.js'
import type { StoreView } from '../../view.js'
import { demandIn, demandNames, demandOf, demandOfService, noDemand, type QuotaDemand } from './demand.js'
import { rejectOthersGrants } from './grants.js'
import { canReclaimHistory } from './history.js'
import { findNamespace } from './queries.js'
import { amountText, fitsSurge, inUnit, quotaOf, rejectOverQuota } from './quotas.js'
import { unboundVolumesIn, unboundVolumesOf } from './volume-count.js'

/**
 * Runs on the leader before the write. Checks the spec's settings, records which groups of restricted settings it uses, and adds
 * the namespace's default resources.
 * @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED
 */
export function applyIsolation(tenant: Namespace, spec: ServiceSpec, resolved: ResolvedServiceSpec): ResolvedServiceSpec {
  rejectViolations(tenant.name, `service ${spec.name}`, specViolations(tenant, spec, resolved))
  const groups = groupsOfSpec(spec)
  return { ...resolved, task: { ...resolved.task, ...resourcesIn(tenant, resolved.task) }, ...(groups.length > 0 && { groups }) }
}

export interface ServiceWrite {
  readonly id: string
  readonly spec: ServiceSpec
  readonly resolved: ResolvedServiceSpec
  /** True if the leader is restoring a version after a failed rollout. */
  readonly isRescue: boolean
  /** The time of the command. Without it, no deploy counts as under way. */
  readonly atMs?: number
}

/**
 * Runs on every manager when the write is applied, because the namespace or its usage may have changed since the leader's check.
 * @throws {SkeinError} ERR_SKEIN_NOT_ALLOWED, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_PORT_IN_USE
 */
export function admitService(view: StoreView, write: ServiceWrite): void {
  const { id, spec, resolved, isRescue } = write
  const { namespace } = resolved.task
  if (namespace === undefined) {
    rejectOthersGrants(view, resolved)
    return
  }
  const tenant = findNamespace(view, namespace)
  const subject = `service ${spec.name}`
  // Each group of restricted settings that the spec uses must still be allowed in the namespace.
  const guarded = (resolved.groups ?? []).map((group) => ({ path: 'task', group }))
  rejectViolations(namespace, subject, [...closedSettingViolations(tenant, guarded), ...grantViolations(tenant, resolved)])
  if (!isRescue && canReclaimHistory(view)) rejectTooManyVolumes(view, namespace, [write])
  const more = growthOf(view, tenant, id, spec, resolved)
  if (demandNames.every((name) => more[name] <= 0)) return
  if (mayBorrow(view, namespace, write, more)) return
  if (!isRescue) rejectGrowth(view, tenant, write, more)
  /** 'unfinished' counts a service in a rollout with its largest version in use, and 'desired' with its current one. */
  rejectSurge(view, namespace, subject, demandIn(view, namespace, isRescue ? 'desired' : 'unfinished'), more)
}

/**
 * Whether the write creates a one-off command that fits into the surge: a single task without reservations of its own. A tenant
 * can label any job as one-off, so commands and rollouts share one bound.
 */
function mayBorrow(view: StoreView, namespace: string, { id, spec }: ServiceWrite, more: QuotaDemand): boolean {
  if (!supports(view.cluster, 'commandSurge') || !isOneOff(spec) || view.service(id) !== undefined) return false
  const isOneRun = more.tasks === 1 && spec.mode?.job !== 'global' && spec.mode?.schedule === undefined
  if (!isOneRun || spec.task.resources?.reserve !== undefined) return false
  const used = demandIn(view, namespace, 'unfinished')
  return demandNames.every((name) => more[name] <= 0 || fitsSurge(view, namespace, name, used[name] + more[name]))
}

/**
 * A volume that the new specs no longer mount frees no quota, because its data stays.
 * @throws {SkeinError} ERR_SKEIN_OVER_QUOTA
 */
export function rejectTooManyVolumes(
  view: StoreView,
  namespace: string,
  writes: readonly (Pick<ServiceWrite, 'id' | 'resolved'> & { readonly spec?: ServiceSpec })[],
): void {
  let counted: ReadonlySet<string> | undefined
  const added = new Set<string>()
  for (const { id, spec, resolved } of writes) {
    for (const name of unboundVolumesOf(view, id || resolved.name, resolved, spec?.autoscale?.max)) {
      counted ??= unboundVolumesIn(view, namespace)
      if (!counted.has(name)) added.add(name)
    }
    rejectOverQuota(view, namespace, 'volumes', { subject: `service ${resolved.name}`, more: added.size })
  }
}

/** What a spec adds to its namespace's use. @param id The service that it replaces, if there is one. */
export function growthOf(
  view: StoreView,
  tenant: Namespace,
  id: string | undefined,
  spec: ServiceSpec,
  resolved: ResolvedServiceSpec,
): QuotaDemand {
  const was = id === undefined ? undefined : view.service(id)
  const before = was && demandOfService(view, tenant, was)
  const more = { ...demandOf(view, tenant, spec, resolved) }
  for (const name of demandNames) more[name] -= before?.[name] ?? 0
  return more
}

/**
 * A write that is part of a stack deploy is checked against the usage at the end of that deploy. Any other write is checked
 * against the current usage.
 */
function rejectGrowth(view: StoreView, tenant: Namespace, write: ServiceWrite, more: QuotaDemand): void {
  const used = demandIn(view, tenant.name)
  const overlap = quotaCreditFor(view, tenant, write)
  const freed = { ...noDemand }
  // `leaving` lists the services that the deploy will remove or shrink, each with the usage that it `keeps`.
  for (const { id, keeps } of overlap?.leaving ?? []) {
    const service = view.service(id)
    const current = service && demandOfService(view, tenant, service)
    for (const name of demandNames)
      freed[name] += Math.max(0, (current?.[name] ?? 0) + (id === write.id ? more[name] : 0) - (keeps[name] ?? 0))
  }
  for (const name of demandNames) {
    const end = used[name] + more[name] - freed[name]
    // Accept a final usage that is within the quota, or no higher than before the deploy.
    if (end <= (overlap?.before[name] ?? 0) || inUnit(name, end) <= (quotaOf(view, tenant.name, name) ?? 0)) continue
    const growth = { subject: `service ${write.spec.name}`, used: inUnit(name, used[name]), more: inUnit(name, more[name]) }
    rejectOverQuota(view, tenant.name, name, growth)
  }
}

/**
 * The quota credit for what the running deploy will remove or shrink. It ends with the deploy's claim on the stack, so an
 * abandoned deploy gives no credit.
 */
function quotaCreditFor(view: StoreView, tenant: Namespace, { spec, atMs }: ServiceWrite): QuotaCredit | undefined {
  const stack = spec.labels?.[stackLabel]
  if (stack === undefined || atMs === undefined) return undefined
  const newest = view.releasesOf({ stack, namespace: tenant.name }).at(-1)
  return newest && isClaimed(newest, atMs) ? newest.overlap : undefined
}

/**
 * Limits the usage, including unfinished rollouts, to twice the quota. Otherwise a tenant could keep any amount by pausing
 * rollouts from large versions to small versions, or by abandoning deploys.
 */
export function rejectSurge(
  view: StoreView,
  namespace: string,
  subject: string,
  current: QuotaDemand,
  growth: QuotaDemand,
): void {
  for (const quota of demandNames) {
    const limit = quotaOf(view, namespace, quota)
    const used = inUnit(quota, current[quota])
    const more = inUnit(quota, growth[quota])
    if (limit === undefined || more <= 0 || fitsSurge(view, namespace, quota, current[quota] + growth[quota])) continue
    const [has, adds, most] = [used, more, limit].map((amount) => amountText(quota, amount))
    const message = `${subject}: with its unfinished rollouts, namespace ${namespace} uses ${has} and would need ${adds} more, over twice its quota ${quota} of ${most}; finish them, remove the services that a deploy has left behind, or ask the cluster's admin`
    throw new SkeinError('ERR_SKEIN_OVER_QUOTA', message, { namespace, quota, limit, used, more, subject })
  }
}

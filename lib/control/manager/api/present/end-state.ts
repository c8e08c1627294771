/**
 * Checks a change of several objects, such as a stack deploy, against a namespace's quotas. It evaluates the final state, so
 * whatever the change removes is credited against what it adds. `tenant` is the namespace's record. A demand is the amount of
 * each quota that services need, and `more` is what one object adds to a quota, or frees if negative.
 */

import type { PayloadKind } from '../../../../model/data/payload.js'
import { sealingBytesMax } from '../../../../model/data/secret.js'
import { resolveServiceSpec } from '../../../../model/spec/resolve-service.js'
import type { QuotaCredit, Release } from '../../../../model/stacks/release.js'
import { type Namespace, namespaceOf } from '../../../../model/tenants/namespace.js'
import type { QuotaName } from '../../../../model/tenants/quota.js'
import type { CheckedChange, SizedPayload } from '../../../../protocol/contract/namespaces.js'
import { growthOf, rejectSurge, rejectTooManyVolumes } from '../../../../protocol/store/resources/namespace/admit.js'
import {
  demandIn,
  demandNames,
  demandOf,
  demandOfService,
  noDemand,
} from '../../../../protocol/store/resources/namespace/demand.js'
import { scopedIn } from '../../../../protocol/store/resources/namespace/queries.js'
import { inUnit, quotaOf, quotas, rejectOverQuota } from '../../../../protocol/store/resources/namespace/quotas.js'
import { evictablePayloads } from '../../../../protocol/store/resources/payload/reclaim.js'
import { measureSpec, servicesOfStack } from '../../../../protocol/store/resources/release/capture.js'
import { entryBytes } from '../../../../protocol/store/resources/release/queries.js'
import type { StoreView } from '../../../../protocol/store/view.js'

/** @throws {SkeinError} ERR_SKEIN_OVER_QUOTA with the present use, and what the whole change adds */
export function checkEndStateQuotas(view: StoreView, tenant: Namespace, change: CheckedChange): void {
  const { services = [], removed = [], networks = [] } = change
  rejectSum(
    view,
    tenant.name,
    'network',
    'networks',
    networks.map(({ name }) => ({ name, more: 1 })),
  )
  for (const kind of ['secret', 'config'] as const) rejectPayloads(view, tenant.name, kind, change[`${kind}s`] ?? [])
  const written = services.map((inputSpec) => {
    const { spec, resolved } = resolveServiceSpec(inputSpec)
    const id = view.serviceByName(spec.name, tenant.name)?.id
    const scoped = { ...resolved, task: { ...resolved.task, ...scopedIn(view, tenant.name) } }
    return { id: id ?? '', name: spec.name, spec, resolved: scoped, growth: growthOf(view, tenant, id, spec, resolved) }
  })
  rejectTooManyVolumes(view, tenant.name, written)
  const gone = [...new Set(removed)].flatMap((name) => view.serviceByName(name, tenant.name) ?? [])
  const freed = gone.map((service) => ({ name: service.spec.name, demand: demandOfService(view, tenant, service) }))
  const peak = { ...noDemand }
  for (const quota of demandNames) {
    const items = [
      ...freed.map(({ name, demand }) => ({ name, more: -demand[quota] })),
      ...written.map(({ name, growth }) => ({ name, more: growth[quota] })),
    ]
    rejectSum(view, tenant.name, 'service', quota, items, (amount) => inUnit(quota, amount))
    for (const { more } of items) peak[quota] += Math.max(0, more)
  }
  const last = written.findLast(({ growth }) => demandNames.some((quota) => growth[quota] > 0))
  // Also check the peak during the change: all growth on top of the tasks that have not ended yet.
  if (last) rejectSurge(view, tenant.name, `service ${last.name}`, demandIn(view, tenant.name, 'unfinished'), peak)
}

/**
 * Checks the quotas for secrets or configs. Dispensable earlier values count as freed, because they are deleted as new values are
 * written.
 */
function rejectPayloads(view: StoreView, namespace: string, kind: PayloadKind, added: readonly SizedPayload[]): void {
  if (added.length === 0) return
  const items = [
    ...evictablePayloads(view, namespace, kind).map(({ name, sizeBytes }) => ({ name, count: -1, more: -sizeBytes })),
    ...added.map(({ name, sizeBytes }) => ({ name, count: 1, more: sizeBytes + (kind === 'secret' ? sealingBytesMax : 0) })),
  ]
  rejectSum(
    view,
    namespace,
    kind,
    `${kind}s`,
    items.map(({ name, count }) => ({ name, more: count })),
  )
  rejectSum(view, namespace, kind, `${kind}Bytes`, items)
}

/**
 * Throws if the items together exceed the quota. Reductions count first, and the error names the first addition that does not
 * fit.
 */
function rejectSum(
  view: StoreView,
  namespace: string,
  kind: string,
  quota: QuotaName,
  items: readonly { readonly name: string; readonly more: number }[],
  toUnit = (amount: number) => amount,
): void {
  const limit = quotaOf(view, namespace, quota)
  if (limit === undefined || items.length === 0) return
  const used = quotas[quota].used?.(view, namespace) ?? 0
  let sum = 0
  let first: string | undefined
  for (const { name, more } of [...items.filter(({ more }) => more < 0), ...items.filter(({ more }) => more > 0)]) {
    sum += more
    if (more > 0 && used + toUnit(sum) > limit + 1e-9) first ??= name
  }
  rejectOverQuota(view, namespace, quota, { subject: `${kind} ${first}`, used, more: toUnit(sum) })
}

/**
 * Predicts the effect of a stack deploy on quotas: the resources that it will free (`overlap`), and the bytes that it will add to
 * the stack's history (`comingBytes`). Empty for the `default` namespace, which has no quotas.
 */
export function forecastOf(
  view: StoreView,
  of: Pick<Release, 'namespace' | 'stack'>,
  { services = [], removed = [] }: CheckedChange,
): { readonly overlap?: QuotaCredit; readonly comingBytes?: number } {
  const tenant = view.namespace(namespaceOf(of))
  if (tenant === undefined) return {}
  const ends = new Map(removed.map((name) => [name, noDemand]))
  // The record also lists each service, and about one step for each change.
  const listed = 2 * (services.length + removed.length) + 1
  let comingBytes = (removed.length + listed) * entryBytes
  for (const inputSpec of services) {
    const { spec, resolved } = resolveServiceSpec(inputSpec)
    ends.set(spec.name, demandOf(view, tenant, spec, resolved))
    const { digest, sizeBytes } = measureSpec(spec)
    comingBytes += 2 * entryBytes + (view.releasedSpec(of, digest) === undefined ? sizeBytes : 0)
  }
  const leaving = servicesOfStack(view, of).flatMap((service) => {
    const [held, keeps] = [demandOfService(view, tenant, service), ends.get(service.spec.name)]
    return keeps && demandNames.some((quota) => keeps[quota] < held[quota]) ? { id: service.id, keeps } : []
  })
  return { comingBytes, ...(leaving.length > 0 && { overlap: { before: demandIn(view, tenant.name), leaving } }) }
}

/**
 * Computes the replica count of a service with `autoscale` when its spec is written. The count is stored separately from the
 * user's spec, so changing it starts no rollout and conflicts with no update. Pure.
 */
import { isDeepStrictEqual } from 'node:util'
import { type AutoscaleRecord, minReplicasAwake } from '../../../../model/spec/autoscale.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'

export function withReplicas(resolved: ResolvedServiceSpec, replicas: number | undefined): ResolvedServiceSpec {
  return replicas === undefined ? resolved : { ...resolved, mode: { replicas } }
}

/**
 * The count after a write of the spec: the current count, clamped to the new bounds. Undefined without `autoscale`.
 * @param isNewVersion A new version wakes a service that is scaled to zero, because only a running task can show that it works.
 */
export function countAfterWrite(
  view: StoreView,
  was: Service | undefined,
  spec: ServiceSpec,
  { isNewVersion, atMs }: { readonly isNewVersion: boolean; readonly atMs: number },
): AutoscaleRecord | undefined {
  if (spec.autoscale === undefined) return undefined
  const { min, max } = spec.autoscale
  const present = was && view.spec(was.id, was.specVersion)?.mode.replicas
  const least = present === 0 && min === 0 && !isNewVersion ? 0 : minReplicasAwake(spec)
  const replicas = Math.min(max, Math.max(least, present ?? 0))
  if (was?.autoscaled?.replicas === replicas) {
    // The `obstacle` says what keeps the service from following its load. It is dropped if the autoscale settings change.
    const { obstacle: _outdated, ...count } = was.autoscaled
    return isDeepStrictEqual(was.spec.autoscale, spec.autoscale) ? was.autoscaled : count
  }
  if (present === undefined || present === replicas) return { replicas, atMs, reason: 'autoscale was switched on' }
  return {
    replicas,
    atMs,
    reason: min === 0 && present === 0 ? 'woken to prove a new version' : `autoscale allows ${least} to ${max}`,
  }
}

export function withCount({ autoscaled: _outdated, ...record }: Service, autoscaled: AutoscaleRecord | undefined): Service {
  return { ...record, ...(autoscaled && { autoscaled }) }
}

/**
 * A spec that turns `autoscale` off and specifies no count keeps the current count. The default of one replica could cause an
 * outage.
 */
export function keepingCount({ autoscaled }: Service, spec: ServiceSpec): ServiceSpec {
  if (autoscaled === undefined || spec.autoscale !== undefined || spec.mode !== undefined) return spec
  return { ...spec, mode: { replicas: Math.max(autoscaled.replicas, minReplicasAwake(spec)) } }
}

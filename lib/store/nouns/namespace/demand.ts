/** What the services of a namespace ask for. A rollout's surge and the tasks that are stopping do not count. Pure. */

import { meetsConstraints } from '../../../model/constraints.js'
import type { NamespaceSettings } from '../../../model/namespace-settings.js'
import { preDeployLabels } from '../../../model/one-off.js'
import { noResources } from '../../../model/resources.js'
import { hasEnded, lastGood } from '../../../model/rollout.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../model/service.js'
import { resourcesIn } from '../../../model/task-defaults.js'
import type { View } from '../../view.js'

const nothing = {
  services: 0,
  tasks: 0,
  cpus: 0,
  memoryBytes: 0,
  limitCpus: 0,
  limitMemoryBytes: 0,
  specBytes: 0,
  routes: 0,
  ports: 0,
}

/** By quota. Processors are in billionths, so that sums are exact. */
export type Demand = Readonly<typeof nothing>

export const demandNames = Object.keys(nothing) as readonly (keyof Demand)[]

/** @param withRollbacks Counts a service whose rollout may still fail with the larger of its two versions. */
export function demandIn(view: View, namespace: string, withRollbacks = false): Demand {
  const settings = view.namespace(namespace) ?? {}
  const sum = { ...nothing }
  for (const service of view.servicesIn(namespace)) {
    const own = demandOf(view, settings, service.spec, view.spec(service.id, service.specVersion) as ResolvedServiceSpec)
    const good = withRollbacks ? rollbackTarget(view, service) : undefined
    const other = good?.source === undefined ? own : demandOf(view, settings, good.source, good)
    for (const name of demandNames) sum[name] += Math.max(own[name], other[name])
  }
  return sum
}

/** The version that the leader restores if the service's rollout fails. */
export function rollbackTarget(view: View, { id, rollout, kept }: Service): ResolvedServiceSpec | undefined {
  const good = rollout === undefined || hasEnded(rollout) ? undefined : lastGood(kept)
  return good && view.spec(id, good.specVersion)
}

export function demandOf(view: View, settings: NamespaceSettings, spec: ServiceSpec, resolved: ResolvedServiceSpec): Demand {
  // The job of a pre-deploy command counts with its service, so that the leader can always create it.
  if (preDeployLabels.service in resolved.labels) return nothing
  const [slots, extra] = [tasksAtOnce(view, resolved), spec.preDeploy === undefined ? 0 : 1]
  const own = resourcesIn(settings, resolved.task)
  const job = resourcesIn(settings, { reserve: noResources, limit: resolved.task.limit })
  const total = (side: 'reserve' | 'limit', resource: 'cpuNanos' | 'memoryBytes'): number =>
    slots * (own[side][resource] ?? 0) + extra * (job[side][resource] ?? 0)
  return {
    services: 1,
    tasks: slots + extra,
    cpus: total('reserve', 'cpuNanos'),
    memoryBytes: total('reserve', 'memoryBytes'),
    limitCpus: total('limit', 'cpuNanos'),
    limitMemoryBytes: total('limit', 'memoryBytes'),
    specBytes: bytesOf(spec) * Math.max(1, slots + extra),
    routes: resolved.routes?.length ?? 0,
    ports: resolved.ports?.length ?? 0,
  }
}

/** A job counts until it is removed, because its schedule or a restart may run it again. */
function tasksAtOnce(view: View, { mode, placement }: ResolvedServiceSpec): number {
  if (!mode.isGlobal) return Math.min(mode.replicas, mode.job?.parallel ?? mode.replicas)
  let count = 0
  for (const node of view.nodes()) if (meetsConstraints(node, placement.constraints)) count++
  return Math.max(1, count)
}

const sizes = new WeakMap<ServiceSpec, number>()

/** Each template that names the service's labels may grow to the size of all labels. */
function bytesOf(spec: ServiceSpec): number {
  const known = sizes.get(spec)
  if (known !== undefined) return known
  const text = JSON.stringify(spec, (_key, value: unknown) => (value instanceof Uint8Array ? '.'.repeat(value.length) : value))
  const size = Buffer.byteLength(text) + (text.split('.Service.Labels').length - 1) * labelBytes(spec.labels)
  sizes.set(spec, size)
  return size
}

export function labelBytes(labels: Readonly<Record<string, string>> = {}): number {
  return Buffer.byteLength(Object.entries(labels).flat().join(''))
}

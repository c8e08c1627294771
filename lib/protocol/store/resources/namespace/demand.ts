/**
 * Computes a namespace's demand: how much of each quota (tasks, CPU, memory and so on) the specs of its services require. The
 * temporary extra tasks of a rolling update, and tasks that are stopping, do not count.
 */

import { meetsConstraints } from '../../../../model/spec/constraints.js'
import { preDeployLabels } from '../../../../model/spec/one-off.js'
import { noResources } from '../../../../model/spec/resources.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../../model/spec/service.js'
import { canaryCountOf } from '../../../../model/tasks/canary.js'
import { hasEnded, lastGood } from '../../../../model/tasks/rollout.js'
import { updateOrderOf } from '../../../../model/tasks/update-order.js'
import type { NamespaceSettings } from '../../../../model/tenants/namespace-settings.js'
import { resourcesIn } from '../../../../model/tenants/task-defaults.js'
import type { StoreView } from '../../view.js'
import { sharesOf } from '../task/task-counts.js'

export const noDemand = {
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

/** An amount for each quota. CPU is in billionths of a core, so that sums are exact. */
export type QuotaDemand = Readonly<typeof noDemand>

export const demandNames = Object.keys(noDemand) as readonly (keyof QuotaDemand)[]

/** @param counted `unfinished`: a service counts with the largest of its `versionsInUse`. */
export function demandIn(view: StoreView, namespace: string, counted: 'desired' | 'unfinished' = 'desired'): QuotaDemand {
  const settings = view.namespace(namespace) ?? {}
  const sum = { ...noDemand }
  for (const service of view.servicesIn(namespace)) {
    const versions = counted === 'desired' ? [currentOf(view, service)] : versionsInUse(view, service)
    const demands = versions.map((resolved) => demandOf(view, settings, resolved.source ?? service.spec, resolved))
    for (const name of demandNames) sum[name] += Math.max(...demands.map((demand) => demand[name]))
  }
  return sum
}

/** The current version. Until its rollout ends, also the versions that still run, and the version that a failure would restore. */
export function versionsInUse(view: StoreView, service: Service): readonly ResolvedServiceSpec[] {
  const { id, specVersion, rollout, kept } = service
  if (rollout === undefined || hasEnded(rollout)) return [currentOf(view, service)]
  const versions = new Set([specVersion, lastGood(kept)?.specVersion ?? specVersion])
  for (const share of sharesOf(view.taskCounts(id))) if (share.holding > 0) versions.add(share.specVersion)
  return [...versions].sort((a, b) => b - a).flatMap((version) => view.spec(id, version) ?? [])
}

export function demandOfService(view: StoreView, settings: NamespaceSettings, service: Service): QuotaDemand {
  return demandOf(view, settings, service.spec, currentOf(view, service))
}

function currentOf(view: StoreView, { id, specVersion }: Service): ResolvedServiceSpec {
  return view.spec(id, specVersion) as ResolvedServiceSpec
}

export function demandOf(
  view: StoreView,
  settings: NamespaceSettings,
  spec: ServiceSpec,
  resolved: ResolvedServiceSpec,
): QuotaDemand {
  // The job of a pre-deploy command counts with its service, so that the leader can always create it.
  if (preDeployLabels.service in resolved.labels) return noDemand
  // A service that has autoscaled to zero still counts as one replica, so that no quota can prevent it from waking.
  const replicas = Math.max(tasksAtOnce(view, resolved), spec.autoscale === undefined ? 0 : 1)
  const { canary } = spec.update ?? {}
  // Unlike a rollout's surge, canaries may run beside the old tasks for any time.
  const canaries = canary && updateOrderOf(spec, resolved) === 'start-first' ? canaryCountOf(canary, replicas) : 0
  // `extra` is the task of the pre-deploy command.
  const [slots, extra] = [replicas + canaries, spec.preDeploy === undefined ? 0 : 1]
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
function tasksAtOnce(view: StoreView, { mode, placement }: ResolvedServiceSpec): number {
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

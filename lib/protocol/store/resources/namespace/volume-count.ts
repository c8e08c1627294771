/**
 * Counts a namespace's volumes for its quota. A volume gets a record (a binding) only when the scheduler assigns it to a node,
 * which is too late to refuse it. So a volume counts as soon as a service's spec names it.
 */

import { dataOf, ownerOfData, volumesOf } from '../../../../model/data/volume.js'
import { preDeployLabels } from '../../../../model/spec/one-off.js'
import type { ResolvedServiceSpec } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'
import { canReclaimHistory } from './history.js'

/** Counts the bound volumes and the unbound ones, which are not scheduled yet, are shared, or belong to a global service. */
export function volumeCountIn(view: StoreView, namespace: string): number {
  return view.volumeCountOf(view.namespace(namespace)?.id ?? '') + unboundVolumesIn(view, namespace).size
}

export function unboundVolumesIn(view: StoreView, namespace: string): Set<string> {
  // Unbound volumes count only from the feature level that also allows reclaiming history.
  const services = canReclaimHistory(view) ? [...view.servicesIn(namespace)] : []
  return new Set(
    services.flatMap(({ id, specVersion, spec }) => unboundVolumesOf(view, id, view.spec(id, specVersion), spec.autoscale?.max)),
  )
}

/**
 * Far above the default quota of tasks. The limit keeps a huge replica count from blocking the managers while they apply the log.
 */
const slotsCountedMax = 20_000

/**
 * The volumes that a service's replicas need and that have no binding.
 * @param slotsMax The autoscaler's maximum. It is counted now, because the volume quota does not stop the autoscaler later.
 */
export function unboundVolumesOf(
  view: StoreView,
  service: string,
  spec: ResolvedServiceSpec | undefined,
  slotsMax = 0,
): readonly string[] {
  if (spec?.task.mounts === undefined || preDeployLabels.service in spec.labels) return []
  // At lower feature levels, only the data that will get a binding counts, and only for the current replicas.
  const countsAllVolumes = canReclaimHistory(view)
  const slots = !countsAllVolumes ? spec.mode.replicas : spec.mode.isGlobal ? 1 : Math.max(1, spec.mode.replicas, slotsMax)
  const names = new Set<string>()
  // A name may contain the slot (replica number). Stop at the first slot that adds no new name.
  for (let slot = 1, before = -1; slot <= Math.min(slots, slotsCountedMax) && names.size > before; slot++) {
    before = names.size
    // `dataOf` lists the volumes and directories on the node's disk, and `binds` marks those that get a binding. `volumesOf`
    // lists all named volumes, including shared ones.
    for (const { name, binds } of dataOf(spec, service, slot)) if (binds) names.add(name)
    if (countsAllVolumes) for (const name of volumesOf(spec, service, slot)) names.add(name)
  }
  return [...names].filter((name) => view.volume(name) === undefined && ownerOfData(name).namespace === spec.task.namespace)
}

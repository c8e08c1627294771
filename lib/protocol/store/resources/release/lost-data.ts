/** Finds the finished work, such as migrations and seeds, whose results were in a volume that has lost its data. Pure. */

import { isPath, namedSourceOf, ownerOfData, unscopedData, type VolumeBinding } from '../../../../model/data/volume.js'
import type { Service, ServiceSpec } from '../../../../model/spec/service.js'
import { dependenciesOf } from '../../../../model/stacks/migration-order.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { specsOf } from './queries.js'
import type { StackIdentity } from './rows.js'

/** The value of `Service.stopped.by` for a service that a restore has stopped. */
export const byRestore = 'restore'

/**
 * True if the volume was removed, or was accepted as empty. A host directory keeps its files when it is removed.
 * @param isRemoved A binding also disappears if the first task that would have had the volume never runs.
 */
export function hasLostData(was: VolumeBinding | undefined, now: VolumeBinding | undefined, isRemoved: boolean): boolean {
  return was !== undefined && (isRemoved ? !isPath(was.name) : holdsData(was) && now?.awaits === 'creation')
}

/** The stacks that have used this binding, and that have no other with data. */
export function stacksWithoutData(view: StoreView, binding: string): readonly StackIdentity[] {
  const namespace = namespaceOf(ownerOfData(binding))
  const others = [...view.volumes()].filter((each) => holdsData(each) && namespaceOf(ownerOfData(each.name)) === namespace)
  return [...new Set(Array.from(view.releasesIn(namespace), ({ stack }) => stack))].flatMap((stack) => {
    const of = { stack, namespace }
    const specs = view.releasesOf(of).flatMap((release) => specsOf(view, release))
    const uses = (name: string) => specs.some((spec) => mounts(spec, name))
    return uses(binding) && !others.some(({ name }) => uses(name)) ? of : []
  })
}

/**
 * A restore has skipped work whose results turn out to be missing. Stops that work and its dependents, because only an operator
 * knows whether to run it again or to bring the data back.
 */
export function holdRestoredWork(draft: StoreDraft, binding: string): void {
  const { tables, atMs, version } = draft
  const services = [...tables.servicesIn(namespaceOf(ownerOfData(binding)))]
  const heldFor = services
    .filter((work) => isRestored(work) && keepersOf(tables, services, work).some(({ spec }) => mounts(spec, binding)))
    .map(({ spec }) => spec.name)
  for (const each of heldFor.length === 0 ? [] : services) {
    if (!withDependencies(tables, each).some(({ spec }) => heldFor.includes(spec.name))) continue
    const { restoredVersion: _, stopped = { by: byRestore, atMs, heldFor }, ...service } = each
    draft.write({ kind: 'service', key: each.id, record: { ...service, stopped, version } })
  }
}

/** The data of skipped work has come back once running tasks use all its volumes. A later loss has nothing to do with the restore. */
export function confirmRestoredWork(draft: StoreDraft, started: Service): void {
  const { tables } = draft
  if (tables.cluster?.restoredFrom === undefined || !hasVolume(started)) return
  const services = [...tables.servicesIn(namespaceOf(started))]
  const inUse = new Set(services.filter(({ id }) => tables.runningOfService(id).size > 0).flatMap(volumesOf))
  for (const work of services.filter(isRestored)) {
    const volumes = keepersOf(tables, services, work).flatMap(volumesOf)
    if (volumes.length === 0 || !volumes.every((each) => inUse.has(each))) continue
    const { restoredVersion: _, ...record } = work
    draft.write({ kind: 'service', key: work.id, record })
  }
}

function isRestored({ restoredVersion, specVersion }: Service): boolean {
  return restoredVersion === specVersion
}

/** The services whose volumes may hold the work's results. With no volume among its dependencies, those are all of its stack. */
function keepersOf(view: StoreView, services: readonly Service[], work: Service): readonly Service[] {
  const [needed, stack] = [withDependencies(view, work), work.spec.labels?.[stackLabel]]
  return needed.some(hasVolume) || stack === undefined
    ? needed
    : services.filter(({ spec }) => spec.labels?.[stackLabel] === stack)
}

function volumesOf({ spec }: Service): readonly string[] {
  return spec.task.mounts?.flatMap((mount) => (mount.type === 'volume' ? (mount.source ?? []) : [])) ?? []
}

function hasVolume({ spec }: Service): boolean {
  return spec.task.mounts?.some(({ type }) => type === 'volume') === true
}

function holdsData({ hasData, awaits, automatic }: VolumeBinding): boolean {
  return hasData && awaits !== 'creation' && automatic === undefined
}

function mounts({ task }: ServiceSpec, binding: string): boolean {
  const source = namedSourceOf(unscopedData(binding))
  return task.mounts?.some((mount) => 'source' in mount && mount.source === source) === true
}

function withDependencies(view: StoreView, service: Service): readonly Service[] {
  const reached = new Map([[service.id, service]])
  for (const { spec, namespace } of reached.values())
    for (const other of dependenciesOf(spec).flatMap((name) => view.serviceByName(name, namespace) ?? []))
      reached.set(other.id, other)
  return [...reached.values()]
}

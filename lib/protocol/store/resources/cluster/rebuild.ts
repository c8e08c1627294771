/**
 * Decides which tasks must wait after a cluster has been restored from an off-site backup (a rebuild). A task waits while its
 * volume's data is "lost", meaning not yet restored. In a rehearsal, a test restore, services also stay paused until an operator
 * starts them. A binding is the record of which node has a volume's data.
 */

import { isLost } from '../../../../model/data/rebuild.js'
import { isWithin } from '../../../../model/data/transfer.js'
import { describeData, keyOf, sourceOf, type VolumeBinding } from '../../../../model/data/volume.js'
import { isOneOff, preDeployLabels } from '../../../../model/spec/one-off.js'
import type { Service } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'
import { stopOf } from '../service/stopped.js'
import { dataOfTask, type SlotRef } from '../volume/queries.js'

/** `started` lists the services that an operator has started, and exists only during a rehearsal. */
export function isRehearsal(view: StoreView): boolean {
  return view.cluster?.rebuild?.started !== undefined
}

/** True if the service is meant to have no tasks for now: it is stopped, or a rehearsal has not started it. */
export function isPaused(view: StoreView, service: Service): boolean {
  return stopOf(view, service) !== undefined || isPausedForRehearsal(view, service)
}

/** A rehearsal runs only the services that an operator has started, and the operator's one-off jobs. */
function isPausedForRehearsal(view: StoreView, { id, spec }: Service): boolean {
  const started = view.cluster?.rebuild?.started
  if (started === undefined) return false
  // The job of a pre-deploy command follows the service that it belongs to.
  const parent = spec.labels?.[preDeployLabels.service]
  return (parent !== undefined || !isOneOff(spec)) && !started.includes(parent ?? id)
}

/** Cached for each store version, because the scheduler checks every pending task, even years after the rebuild. */
const lostBindingsCache = new WeakMap<StoreView, { readonly version: number; readonly lost: readonly VolumeBinding[] }>()

export function lostBindings(view: StoreView): readonly VolumeBinding[] {
  const { version } = view
  if (lostBindingsCache.get(view)?.version !== version)
    lostBindingsCache.set(view, { version, lost: [...view.volumes()].filter(isLost) })
  return lostBindingsCache.get(view)?.lost ?? []
}

/** Why the task gets no node. Undefined if the rebuild does not hold it back. */
export function rebuildHold(view: StoreView, task: SlotRef): string | undefined {
  const service = view.cluster?.rebuild && view.service(task.service)
  if (service === undefined) return undefined
  if (isPausedForRehearsal(view, service))
    return `is paused for the rehearsal; start it with \`skein rehearsal start ${service.spec.name}\``
  const lost = lostBindings(view).length === 0 ? undefined : lostDataOf(view, task)
  return lost && `waits for its ${describeData(lost.name)} to return from the backup`
}

/**
 * The unrestored data that the task would mount. Mounts without a binding, such as a global service's, count too: they would show
 * an empty directory or take the volume's name.
 */
function lostDataOf(view: StoreView, task: SlotRef): VolumeBinding | undefined {
  const data = dataOfTask(view, task)
  // First look for the task's own data: by the binding's name, or, if there is no such binding, by its path and replica number
  // (`keyOf`).
  const own = lostBindings(view).find(({ name }) =>
    data.some((each) => (view.volume(each.name) ? each.name === name : keyOf(each.name) === keyOf(name))),
  )
  const { mounts = [] } = view.spec(task.service, task.specVersion)?.task ?? {}
  // Otherwise, look for a source (a volume name or host path) that lies within lost data, unless another binding has restored
  // that data.
  const all = [...data.map(({ source }) => source), ...mounts.flatMap((mount) => ('source' in mount && mount.source) || [])]
  // Skip sources whose own binding has data. They are not part of another node's directory, even if their paths lie within it.
  const sources = all.filter((source) => !data.some((each) => each.source === source && view.volume(each.name)?.hasData))
  const isBack = (source: string) => [...view.volumes()].some((each) => !isLost(each) && sourceOf(each.name) === source)
  return (
    own ??
    lostBindings(view).find(({ name }) => sources.some((each) => isWithin(each, sourceOf(name))) && !isBack(sourceOf(name)))
  )
}

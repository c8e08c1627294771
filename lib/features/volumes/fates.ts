/**
 * Predicts what an operation, such as a drain or a removal, would do to the data of services, for plans and warnings. The outcome
 * for one mount is its "fate", such as kept, moved, erased or retired (no longer mounted, but still restorable). `fateOf` gives
 * the default for each kind of storage, and the code here adjusts it to the state of the cluster.
 */

import type { ControlDeps } from '../../control/manager/api/deps.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { type DataFate, type DataOperation, type Fate, fateOf } from '../../model/data/fates.js'
import { dataOutcomeMessage, idleJobMessage, isReported, shortRetirementMessage } from '../../model/data/outcome-messages.js'
import type { StorageLocation } from '../../model/data/storage-locations.js'
import { unscopedData } from '../../model/data/volume.js'
import type { Node } from '../../model/nodes/node.js'
import { meetsConstraints } from '../../model/spec/constraints.js'
import type { Service } from '../../model/spec/service.js'
import { isTerminal } from '../../model/tasks/task.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { locationsOfSlot } from '../../protocol/store/resources/volume/locations.js'
import {
  lastRunOf,
  type SlotRef,
  slotsInUse,
  volumeOwnerOf,
  volumeOwnersOfTask,
} from '../../protocol/store/resources/volume/queries.js'
import { recordsSlotVolumes } from '../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { VolumeLook } from '../../runtime/drivers/engine-slots.js'
import { boundExceededBy } from './slots/bounds.js'
import { isSkipped } from './slots/volume-use.js'

interface Affected {
  readonly fate: DataFate
  readonly location: StorageLocation
  /** The volume's node and its name there, if its fate depends on what it holds now. */
  readonly unsure?: { readonly node: Node; readonly volume: string }
}

/** Measuring walks all files. If the node does not respond in time, the default fate applies. */
const measureWithinMs = 2 * lookUpMs

/** Leaves out the data that is kept, and empty volumes. @param on Only the data on the node with this id counts. */
export async function fatesOf(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  services: readonly Service[],
  operation: DataOperation,
  on?: string,
): Promise<readonly DataFate[]> {
  const all = services.flatMap((service) => affectedOf(store.view(), service, operation, on))
  // The last inspection may be a minute old, and has not measured the volume.
  const inspectionsByNode = engines.nodes().map(async (node) => {
    const here = all.filter(({ unsure }) => unsure?.node.id === node.id)
    const needsSize = here.some(({ fate }) => fate.fate === 'retired')
    const question = { names: here.map(({ unsure }) => unsure?.volume ?? ''), depth: needsSize ? 'full' : 'fresh' } as const
    const withinMs = needsSize ? measureWithinMs : lookUpMs
    const [response] = await engines.callAll(here.length === 0 ? [] : [node], 'lookAtVolumes', question, withinMs)
    return here.map((each, index) => [each, response?.response[index]] as const)
  })
  const inspections = new Map((await Promise.all(inspectionsByNode)).flat())
  return all.flatMap((each) =>
    inspections.get(each)?.state === 'empty' ? [] : fateBySize(store.view(), each, inspections.get(each)),
  )
}

/** A retired volume is normally kept for seven days, but a large one is deleted sooner. */
function fateBySize(view: StoreView, { fate, location }: Affected, inspection: VolumeLook | undefined): DataFate {
  const bound = fate.fate === 'retired' ? boundExceededBy(view, fate.namespace, inspection) : undefined
  if (bound === undefined) return fate
  const { service, slot, nodeName } = fate
  if (bound === 'disk') return { ...fate, text: `${service}.${slot}: ${shortRetirementMessage(location, nodeName)}` }
  const reason = "it is larger than the namespace's quota volumeBytes"
  return {
    ...fate,
    fate: 'erased',
    text: `${service}.${slot}: ${dataOutcomeMessage(location, 'erased', nodeName)} and cannot be restored, because ${reason}`,
  }
}

function affectedOf(view: StoreView, service: Service, operation: DataOperation, on: string | undefined): readonly Affected[] {
  const { id, specVersion, namespace, spec } = service
  return slotsInUse(view, service).flatMap((slot) => {
    const task = { service: id, specVersion, slot }
    // A slot is one replica. A parked slot has been scaled away, but keeps its data on its last node.
    const parked = service.parked?.find((each) => each.slot === slot)
    const lastNode = view.node(lastRunOf(view, id, slot)?.node ?? '') ?? view.nodeByName(parked?.nodeName ?? '')
    const isIdleJob =
      spec.mode?.job !== undefined && [...view.tasksOfSlot(id, slot)].every(({ observed }) => isTerminal(observed))
    return notableLocationsOf(view, service, task).flatMap((location): Affected[] => {
      const { kind, target, data } = location
      const owner = volumeOwnerOf(view, data?.name ?? '')
      const node = owner === undefined ? lastNode : view.node(owner.node)
      const fate = node && (on ?? node.id) === node.id ? fateOn(view, task, location, operation, node) : 'kept'
      if (node === undefined || fate === 'kept') return []
      const fields = { ...inNamespace(namespace), service: spec.name, slot, target, kind, fate, nodeName: node.name }
      const message =
        fate === 'waits' && isIdleJob ? idleJobMessage(location, node.name) : dataOutcomeMessage(location, fate, node.name)
      const text = `${spec.name}.${slot}: ${message}`
      const unsure = data && (fate === 'retired' || mayBeEmpty(view, location)) ? { unsure: { node, volume: data.source } } : {}
      return [{ fate: { ...fields, ...(data && { volume: unscopedData(data.name) }), text }, location, ...unsure }]
    })
  })
}

/** Sockets, system paths and paths that are marked `skip` need no warning. */
export function notableLocationsOf(
  view: StoreView,
  service: Service,
  task: SlotRef,
  declared?: readonly string[] | 'unknown',
): readonly StorageLocation[] {
  return locationsOfSlot(view, task, declared).filter((location) => isReported(location) && !isSkipped(service, location.target))
}

/** Also true for a new volume that has not been inspected yet. */
function mayBeEmpty(view: StoreView, { data }: StorageLocation): boolean {
  const { automatic } = view.volume(data?.name ?? '') ?? {}
  return automatic !== undefined && automatic.isEmpty !== false
}

/** True if the last inspection found nothing in the location's volume. */
export function wasEmpty(view: StoreView, { data }: StorageLocation): boolean {
  return view.volume(data?.name ?? '')?.automatic?.isEmpty === true
}

/**
 * The default fate, unless the task cannot leave its node, or the node does not track image and anonymous volumes. `waits` means
 * that the task waits for its data. `named` means that the data stays behind, and that skein says so.
 */
function fateOn(view: StoreView, task: SlotRef, location: StorageLocation, operation: DataOperation, node: Node): Fate {
  const fate = fateOf(location, operation)
  const isLeaving = (operation === 'drain' || operation === 'failover') && fate !== 'kept' && location.kind !== 'anonymous'
  if (isLeaving && (volumeOwnersOfTask(view, task).length > 0 || !mayRunElsewhere(view, task, node))) return 'waits'
  if (recordsSlotVolumes(node) || location.kind === 'volume' || location.kind === 'directory') return fate
  // Such a node deletes an anonymous volume with its container.
  const isCopy = operation === 'snapshot' || operation === 'backup'
  if (fate === 'retired' || (location.kind === 'compose-anonymous' && !isCopy)) return 'erased'
  return fate === 'moved' && location.kind === 'image' ? 'named' : fate
}

function mayRunElsewhere(view: StoreView, { service, specVersion }: SlotRef, from: Node): boolean {
  const spec = view.spec(service, specVersion)
  if (spec === undefined || spec.mode.isGlobal) return false
  return [...view.nodes()].some((node) => node.id !== from.id && meetsConstraints(node, spec.placement.constraints))
}

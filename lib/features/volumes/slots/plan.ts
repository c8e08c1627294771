/**
 * Plans the life cycle of slot volumes from the store alone. skein creates these for a replica's image VOLUMEs and anonymous
 * mounts, and records each in an "automatic binding".
 *
 * A binding's `hold` is the reason why it ties the replica to its node, such as a database; a volume that does not is "loose". A
 * volume that is no longer used is "retired": kept for a restore. Slot 0 stands for a global service.
 */

import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { type AutomaticBinding, retiredIdOf } from '../../../model/data/slot-volume.js'
import type { DataCopy, Transfer } from '../../../model/data/transfer.js'
import { ownerOfData, sourceOf, type VolumeBinding } from '../../../model/data/volume.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import type { Service } from '../../../model/spec/service.js'
import { hasEnded } from '../../../model/tasks/rollout.js'
import { isTerminal, type Task, taskId } from '../../../model/tasks/task.js'
import type { Op } from '../../../protocol/store/command.js'
import { activeTransferOf, isInUse, nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { currentAmong, locationsOfSlot } from '../../../protocol/store/resources/volume/locations.js'
import { namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { isInner, ownVolumesOfTask, pathOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { evictionsOf } from './bounds.js'
import { anonymousTemplateOf, anonymousUseOf } from './choice.js'
import { evictedEvent, retiredEvent } from './events.js'
import {
  hasLostItsSlot,
  hasStarted,
  isActivelyRunning,
  isSingleReplica,
  lastUseOf,
  mayHoldDatabase,
  mayStillWrite,
  rivalsOf,
  slotOf,
  tasksAt,
  usersOf,
} from './volume-use.js'

/** An automatic binding, and the id of its node. */
interface Subject {
  readonly binding: VolumeBinding
  readonly automatic: AutomaticBinding
  readonly node: string
}

export function planSlotVolumes(view: StoreView, nowMs: number): readonly Op[] {
  const ofBindings = [...view.automaticVolumes()].flatMap((binding) => {
    const { automatic, name } = binding
    const node = volumeOwnerOf(view, binding.name)?.node
    if (automatic === undefined || node === undefined) return []
    const transfer = activeTransferOf(view, [name])
    return transfer === undefined ? opsOfBinding(view, { binding, automatic, node }) : opsOfTransfer(view, transfer)
  })
  const ofRetired = [...view.dataCopies()].flatMap((copy) => opsOfRetired(view, copy))
  const evictions = evictionsOf(view, nowMs).flatMap(({ copy, reason }): Op[] => [dropOp(copy), evictedEvent(copy, reason)])
  return [...ofBindings, ...ofRetired, ...evictions]
}

export function dropOp({ id, kind }: DataCopy): Op {
  return { op: 'spare.drop', id, kind }
}

/** @param how `expires` is false while the slot may return to the volume. */
export function retireOp(view: StoreView, { name, automatic }: VolumeBinding, how: { expires: boolean; isMissed?: boolean }): Op {
  const id = retiredIdOf(volumeOwnerOf(view, name)?.node ?? '', sourceOf(name))
  return { op: 'slotVolume.retire', name, usedAtMs: automatic?.usedAtMs ?? 0, id, isMissed: false, ...how }
}

/**
 * Abandons a move of only loose volumes if its source node is down. It would otherwise wait for that node, and delay the
 * failover.
 */
function opsOfTransfer(view: StoreView, { id, kind, names, from }: Transfer): readonly Op[] {
  const isLoose = names.every((name) => view.volume(name)?.automatic?.hold === 'transfer')
  const isLost = kind === 'move' && isLoose && view.node(from.node)?.state === 'down'
  return isLost ? [{ op: 'transfer.abandon', id, as: 'failed', reason: `${from.nodeName} is down` }] : []
}

function opsOfBinding(view: StoreView, subject: Subject): readonly Op[] {
  const { binding, automatic, node } = subject
  const retirement = usersOf(view, binding).some((task) => mayStillWrite(view, task)) ? undefined : retirementOf(view, subject)
  if (retirement !== undefined) {
    const op = retireOp(view, binding, retirement)
    // Otherwise the event follows the measurement, which tells whether the volume is empty.
    const isOutOfReach = view.node(node)?.state !== 'ready' && automatic.isEmpty !== true && op.op === 'slotVolume.retire'
    const nodeName = volumeOwnerOf(view, binding.name)?.nodeName ?? ''
    return isOutOfReach
      ? [op, retiredEvent(view, { ...retirement, id: op.id, name: binding.name, service: automatic.service, nodeName })]
      : [op]
  }
  const service = view.service(automatic.service)
  const hold = service && nextHoldOf(view, service, subject)
  return hold === undefined ? [] : [{ op: 'slotVolume.hold', name: binding.name, hold }]
}

/**
 * How to retire a volume that no task is using, or undefined if the slot's next task may get it. `isMissed` raises an alert that
 * the service runs without this data.
 */
function retirementOf(view: StoreView, subject: Subject): { expires: boolean; isMissed?: boolean } | undefined {
  const { binding, automatic, node } = subject
  const service = view.service(automatic.service)
  const slot = slotOf(binding.name)
  const path = pathOf(binding.name)
  const isLost = hasLostItsSlot(view, { service: automatic.service, slot, path }) || (slot === 0 && !view.node(node))
  if (service === undefined || isLost) return { expires: true }
  if (automatic.hold === 'transfer') return undefined
  if (automatic.kind === 'anonymous') return { expires: true }
  const successor = successorOf(view, subject)
  if (successor === undefined || mayRollBackTo(view, service, automatic, successor)) return undefined
  // A "rival" is another recorded volume of the same replica and path.
  const isReplacedHere = rivalsOf(view, service, binding).some(
    (rival) => volumeOwnerOf(view, rival.name)?.node === node && rival.automatic?.tasks.includes(taskId(successor)),
  )
  if (isReplacedHere || automatic.kind === 'compose-anonymous') return { expires: true }
  const spec = view.spec(service.id, successor.specVersion)
  // The data is not missed if the VOLUME is nested in another mount that carries it, or if the user has copied it.
  const isCarried = (spec !== undefined && isInner(spec, path)) || wasCopied(view, subject, successor)
  return { expires: false, isMissed: isSingleReplica(view, service) && !isCarried && successor.createdAtMs >= automatic.usedAtMs }
}

/** In Compose mode, a failed update returns to the earlier container, which needs its anonymous volumes. */
function mayRollBackTo(view: StoreView, service: Service, { template }: AutomaticBinding, successor: Task): boolean {
  const { id, rollout, kept = [] } = service
  if (template === undefined || hasEnded(rollout) || anonymousUseOf(view, successor).template === template) return false
  const specs = [service, ...kept].flatMap(({ specVersion }) => view.spec(id, specVersion) ?? [])
  return rollout !== undefined && specs.some((spec) => anonymousTemplateOf(spec) === template)
}

/**
 * True if the successor mounts other storage at the path, and the user has filled that. A restore would then replace newer data.
 * A deploy that mounts a volume or a directory over a database is accepted only if that holds data.
 */
function wasCopied(view: StoreView, { binding, automatic }: Subject, successor: Task): boolean {
  const cover = locationsOfSlot(view, successor).find(({ mount, target }) => mount && target === pathOf(binding.name))
  if (cover?.kind !== 'volume' && cover?.kind !== 'directory' && cover?.kind !== 'host') return false
  const isImport = ({ kind, names, phase, startedAtMs }: Transfer): boolean =>
    kind === 'restore' && phase === 'done' && names.includes(cover.data?.name ?? '') && startedAtMs >= automatic.usedAtMs
  return automatic.hadDatabase === true || [...view.transfers()].some(isImport)
}

/** A task of the slot that has run without the volume since its last use. */
function successorOf(view: StoreView, { binding, automatic, node }: Subject): Task | undefined {
  const lastMs = lastUseOf(view, binding)
  // An older task's end may be reported long after it happened.
  const hasEndedSince = (task: Task): boolean =>
    isTerminal(task.observed) && hasStarted(task) && task.createdAtMs >= automatic.usedAtMs && task.observedAtMs > lastMs
  return tasksAt(view, automatic.service, slotOf(binding.name), node).findLast(
    (task) => !automatic.tasks.includes(taskId(task)) && (isActivelyRunning(view, task) || hasEndedSince(task)),
  )
}

/**
 * The binding's new hold, or undefined if it stays as it is. `ordinary` turns it into a normal binding, which backups include. A
 * `transfer` hold lasts from the start of a move or restore until a task runs with the data. Only an inspection of the files
 * leads to `database`.
 */
function nextHoldOf(view: StoreView, service: Service, subject: Subject): 'none' | 'ordinary' | undefined {
  const { binding, automatic } = subject
  if (isToBeBackedUp(view, service, subject)) return 'ordinary'
  if (automatic.hold === 'database') return mayHoldDatabase(view, binding) ? undefined : 'none'
  return automatic.hold === 'transfer' && binding.awaits !== 'restore' && hasArrived(view, subject) ? 'none' : undefined
}

/** A backup mode other than `skip` asks for the data to be kept. The volume exists once a task has started with it. */
function isToBeBackedUp(view: StoreView, service: Service, { binding, automatic }: Subject): boolean {
  const { mode = 'skip' } = mountBackupAt(service.spec, pathOf(binding.name)) ?? {}
  if (mode === 'skip' || isOneOff(service.spec)) return false
  const slot = { service: service.id, specVersion: service.specVersion, slot: slotOf(binding.name) }
  const isCurrent = currentAmong([binding, ...rivalsOf(view, service, binding)]) === binding
  const exists = automatic.isEmpty !== undefined || usersOf(view, binding).some(hasStarted)
  return slot.slot > 0 && isCurrent && exists && ownVolumesOfTask(view, slot).includes(binding)
}

/** True once a task of the slot runs on the volume's new node, or if that node cannot run one anyway. */
function hasArrived(view: StoreView, { binding, automatic, node }: Subject): boolean {
  const record = view.node(node)
  if (record === undefined || record.state === 'down' || record.availability === 'drain') return true
  const isSettled = ![...view.transfers()].some(({ phase, names }) => phase === 'starting' && names.includes(binding.name))
  return (
    isSettled &&
    tasksAt(view, automatic.service, slotOf(binding.name), node).some(
      (task) => task.node === node && isActivelyRunning(view, task),
    )
  )
}

function opsOfRetired(view: StoreView, copy: DataCopy): readonly Op[] {
  const {
    id,
    retired,
    names: [name = ''],
  } = copy
  if (retired === undefined || copy.isDropped || isInUse(view, copy)) return []
  const { namespace } = ownerOfData(name)
  // A removed namespace leaves nothing behind, also on a node that was away.
  if (namespace !== undefined && namespaceOfData(view, name) !== namespace) return [dropOp(copy)]
  if (copy.expiresAtMs !== undefined) return []
  const slot = { service: retired.service, slot: slotOf(name), path: pathOf(name) }
  const isLost = hasLostItsSlot(view, slot) || (slot.slot === 0 && nodeOfCopy(view, copy) === undefined)
  // `retired.release` gives the volume an expiry, because no replica can return to it.
  return isLost ? [{ op: 'retired.release', id }] : []
}

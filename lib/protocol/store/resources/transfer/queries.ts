/**
 * Queries on the managers' store for transfers, which are moves, restores and snapshots of volume data: what must move together,
 * which tasks use it, and which snapshots exist. Pure.
 *
 * A binding records which node has a volume's or path's data, and `names` are binding names. A `DataCopy` is data that no task
 * uses; one of kind `copy` is a snapshot.
 */

import { isBackupCopy } from '../../../../model/data/copy-volume.js'
import { legIdOf } from '../../../../model/data/restore.js'
import {
  blocksTaskStarts,
  coversNames,
  type DataCopy,
  isActive,
  isStoredSeparately,
  isWithin,
  outermostOf,
  sharesName,
  sourcesOverlap,
  type Transfer,
} from '../../../../model/data/transfer.js'
import { isPath, keyOf, sourceOf } from '../../../../model/data/volume.js'
import { engineDriverOf } from '../../../../model/nodes/driver-status.js'
import { isTerminal, type Task } from '../../../../model/tasks/task.js'
import type { StoreView } from '../../view.js'
import { knowsDisks } from '../disk/queries.js'
import { boundVolumesOfTask, dataOfTask, type SlotRef, volumeOwnerOf } from '../volume/queries.js'
import { movableVolumesOfTask, slotVolumesOf } from '../volume/slot-queries.js'

/**
 * The slots (replicas) with mounts or their own volumes that run or may run: each live task, and each slot under its service's
 * current spec.
 */
export function slotsWithData(view: StoreView): readonly SlotRef[] {
  const slots: SlotRef[] = []
  for (const service of new Set([...view.servicesOfTasks(), ...Array.from(view.services(), ({ id }) => id)])) {
    const record = view.service(service)
    const { specVersion = 0, spec, previous, parked = [] } = record ?? {}
    if (record && (spec?.task.mounts ?? previous?.task.mounts) === undefined && slotVolumesOf(view, record).length === 0) continue
    // Parked slots were scaled away, but still have data.
    const numbers = new Set(spec === undefined ? [] : [1, ...parked.map(({ slot }) => slot)])
    for (const task of view.tasksOfService(service)) {
      if (!isTerminal(task.observed) && task.specVersion !== specVersion) slots.push(task)
      if (spec !== undefined && (task.desired !== 'remove' || !isTerminal(task.observed))) numbers.add(task.slot)
    }
    // After a rebuild, a service that waits for another has no tasks yet.
    const isUnstarted = view.cluster?.rebuild !== undefined && view.taskCounts(service).revision === 0
    for (let slot = isUnstarted ? (view.spec(service, specVersion)?.mode.replicas ?? 0) : 0; slot > 1; slot--) numbers.add(slot)
    for (const slot of numbers) slots.push({ service, specVersion, slot })
  }
  return slots
}

/** Adds the bindings on the node whose paths overlap these, and those in `sets` that share a name with them. Sorted. */
export function closureOf(view: StoreView, names: readonly string[], node: string, sets: readonly (readonly string[])[] = []) {
  const isHere = (name: string): boolean => volumeOwnerOf(view, name)?.node === node
  const paths = Array.from(view.volumes(), ({ name }) => name).filter((name) => isPath(name) && isHere(name))
  const all = new Set(names)
  for (const name of all) {
    for (const other of isPath(name) ? paths : []) if (sourcesOverlap(sourceOf(name), sourceOf(other))) all.add(other)
    for (const set of sets) if (set.includes(name)) for (const other of set.filter(isHere)) all.add(other)
  }
  return [...all].sort()
}

/** The bindings that can only leave the node together. */
export function groupOf(view: StoreView, names: readonly string[], node: string): readonly string[] {
  const sets = slotsWithData(view).map((slot) => [
    ...new Set([...boundVolumesOfTask(view, slot), ...movableVolumesOfTask(view, slot).map(({ name }) => name)]),
  ])
  return closureOf(
    view,
    names,
    node,
    sets.filter((set) => set.length > 1),
  )
}

/**
 * The volumes and outermost directories that have to be copied for these bindings. Those that are empty, or are to be created
 * afresh, are left out.
 */
export function sourcesWithData(view: StoreView, names: readonly string[]): readonly string[] {
  return outermostOf(names.filter((name) => view.volume(name)?.hasData && view.volume(name)?.awaits !== 'creation'))
}

/** A binding that a move would leave behind, because the services have changed since it began. */
export function leftBehindBy(view: StoreView, { names, parts, from }: Transfer): string | undefined {
  const isCopied = (name: string): boolean => parts.some(({ source }) => isWithin(sourceOf(name), source))
  return groupOf(view, names, from.node).find(
    (name) => !names.includes(name) || (sourcesWithData(view, [name]).length > 0 && !isCopied(name)),
  )
}

/**
 * True if the task uses the data of one of these bindings. A task that only reads a path has no binding of its own (`binds` is
 * false). It matches by path and slot until it has a node, and then by overlapping paths on that node.
 */
export function usesData(
  view: StoreView,
  task: SlotRef & { readonly node?: string | undefined },
  names: readonly string[],
): boolean {
  return dataOfTask(view, task).some(({ name, source, binds }) =>
    names.some((other) => {
      if (binds || name === other) return name === other
      if (task.node === undefined) return keyOf(name) === keyOf(other)
      return task.node === volumeOwnerOf(view, other)?.node && sourcesOverlap(source, sourceOf(other))
    }),
  )
}

/** The tasks on the data's nodes that use it, also those that have ended. */
export function tasksWithData(view: StoreView, names: readonly string[]): readonly Task[] {
  const nodes = new Set(names.flatMap((name) => volumeOwnerOf(view, name)?.node ?? []))
  return [...nodes].flatMap((node) => [...view.tasksOfNode(node)].filter((task) => usesData(view, task, names)))
}

/** The tasks that may still write. A restore or a return does not wait for a node that is down. */
export function awaitedTasks(view: StoreView, { kind, names }: Transfer): readonly Task[] {
  const isAwaited = ({ node = '' }: Task): boolean => kind === 'move' || (view.node(node)?.state ?? 'down') !== 'down'
  return tasksWithData(view, names).filter((task) => !isTerminal(task.observed) && isAwaited(task))
}

export function activeTransferOf(view: StoreView, names: readonly string[]): Transfer | undefined {
  return [...view.transfers()].find((each) => isActive(each) && each.names.some((name) => names.includes(name)))
}

/**
 * True if the binding can be deleted without losing data: it is an unmodified copy of uploaded files, and a task waits for it
 * because its node is down, removed, or has lost its engine.
 */
export function isReleasable(view: StoreView, name: string): boolean {
  const { isUnchanged, awaits, node: id = '' } = view.volume(name) ?? {}
  if (!isUnchanged || awaits === 'restore' || activeTransferOf(view, [name]) !== undefined) return false
  const node = view.node(id)
  if (node !== undefined && node.state !== 'down') {
    const trouble = node.description?.driverStatus?.[engineDriverOf(node) ?? '']?.trouble
    if (trouble === undefined || tasksWithData(view, [name]).some(({ observed }) => !isTerminal(observed))) return false
  }
  const slots = slotsWithData(view).filter((slot) => boundVolumesOfTask(view, slot).includes(name))
  return slots.some(({ service, slot }) => [...view.tasksOfSlot(service, slot)].some(({ observed }) => observed === 'pending'))
}

/** The transfer that currently keeps this task from being scheduled. */
export function transferHolding(view: StoreView, task: SlotRef): Transfer | undefined {
  if (dataOfTask(view, task).length === 0) return undefined
  for (const transfer of view.transfers()) if (blocksTaskStarts(transfer) && usesData(view, task, transfer.names)) return transfer
  return undefined
}

/** What occupies the volume's name or the path on the node, besides bound data: a transfer's work, or a data copy. */
export function occupantOf(view: StoreView, node: string, source: string): Transfer | DataCopy | undefined {
  for (const transfer of view.transfers()) {
    const { kind, from, to, parts } = transfer
    if (!isActive(transfer) || kind === 'copy') continue
    const isHeld = blocksTaskStarts(transfer)
    // A transfer always occupies what it creates on the target. It occupies data that it overwrites, and a move's source, only
    // while it keeps the tasks stopped.
    const isHere = (overwrites = false) =>
      node === to.node ? isHeld || !overwrites : isHeld && kind === 'move' && node === from.node
    if (parts.some((part) => sourcesOverlap(part.source, source) && isHere(part.overwrites))) return transfer
  }
  return [...view.dataCopies()].find(
    (copy) => copy.node === node && !isStoredSeparately(copy) && copy.sources.some((each) => sourcesOverlap(each, source)),
  )
}

/** The node that has a data copy. After a restore of the cluster it is known by its name. */
export function nodeOfCopy(view: StoreView, { node, nodeName }: DataCopy) {
  return view.node(node) ?? view.nodeByName(nodeName)
}

/** The snapshots of a binding, newest first. */
export function copiesOf(view: StoreView, name: string): readonly DataCopy[] {
  return [...view.dataCopies()]
    .filter((copy) => isRetainedSnapshot(copy) && copy.names.includes(name))
    .sort((a, b) => b.atMs - a.atMs)
}

/** True for a snapshot, as opposed to the temporary copy of an export or a restore. */
export function isRetainedSnapshot({ kind, isDropped, expiresAtMs }: DataCopy): boolean {
  return kind === 'copy' && !isDropped && !expiresAtMs
}

/** `newestGoodCopyOf` for all bindings, in one pass. */
export function newestGoodCopies(view: StoreView): ReadonlyMap<string, DataCopy> {
  const good = [...view.dataCopies()].filter((copy) => isRetainedSnapshot(copy) && isOnLiveNode(view, copy))
  return new Map(good.sort((a, b) => a.atMs - b.atMs).flatMap((copy) => copy.names.map((name) => [name, copy])))
}

export function newestGoodCopyOf(view: StoreView, name: string): DataCopy | undefined {
  return copiesOf(view, name).find((copy) => isOnLiveNode(view, copy))
}

function isOnLiveNode(view: StoreView, copy: DataCopy): boolean {
  return (nodeOfCopy(view, copy)?.state ?? 'down') !== 'down'
}

/**
 * The snapshots that retention deletes when this one is complete: each of their bindings then has `keep` newer, unpinned
 * snapshots on live nodes.
 */
export function copiesDisplacedBy(view: StoreView, newest: Pick<Transfer, 'names' | 'keep' | 'isPinned'>): readonly DataCopy[] {
  const { names, keep } = newest
  if (keep === undefined || newest.isPinned) return []
  const all = [...new Set(names.flatMap((name) => copiesOf(view, name)))]
    .filter(({ isPinned }) => !isPinned)
    .sort((a, b) => b.atMs - a.atMs)
  // Below the feature level that records disk usage, retention simply keeps the newest snapshots.
  if (!knowsDisks(view)) return all.filter((copy) => coversNames({ names }, copy)).slice(keep - 1)
  return all.filter((copy, index) => {
    // Workers are not trusted, so a copy that a node has only reported never displaces one that the cluster took.
    const newer = all.slice(0, index).filter((each) => isOnLiveNode(view, each) && (copy.isFound || !each.isFound))
    const isSurplus = (name: string): boolean => newer.filter((each) => each.names.includes(name)).length >= keep - 1
    return coversNames({ names }, copy) && copy.names.every(isSurplus)
  })
}

/** True if the transfer counts as the last attempt for this data. A scheduled snapshot of only some of the bindings does not. */
export function countsAsAttemptFor(
  view: StoreView,
  transfer: Pick<Transfer, 'names' | 'scheduledAtMs'>,
  data: Pick<Transfer, 'names'>,
): boolean {
  return transfer.scheduledAtMs !== undefined && knowsDisks(view) ? coversNames(transfer, data) : sharesName(transfer, data)
}

/** What counts towards a namespace's quotas. */
export function copiesInNamespace(view: StoreView, namespace: string | undefined): readonly DataCopy[] {
  return [...view.dataCopies()].filter(
    (copy) => copy.namespace === namespace && !copy.isDropped && !copy.isUndo && !copy.retired && !isBackupCopy(copy),
  )
}

/** True while a restore, or the reversal of a move, needs the data copy. */
export function isInUse(view: StoreView, { id }: DataCopy): boolean {
  return [...view.transfers()].some(
    (transfer) => isActive(transfer) && (transfer.spare === id || legIdOf(transfer.id, 'save') === id),
  )
}

/**
 * The managers' RPC handlers that move, snapshot, export, import and restore volumes. Most only record a "transfer", which a
 * controller on the leader then executes.
 *
 * A `DataCopy` (`spare` in operations) is data kept apart from the live volume: a snapshot (kind `copy`), the original that a
 * move left behind (`source`), an import's `upload`, or a retired volume that its replica no longer uses.
 */

import { messageOf, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../../control/manager/api/handlers.js'
import { idFrom } from '../../../control/manager/api/object-id.js'
import type { CommandWriter } from '../../../control/manager/api/writer.js'
import { isOrdinary } from '../../../control/manager/controllers/health.js'
import { isServing } from '../../../control/orchestrator/task-predicates.js'
import { copyPlan, copyTargetFor, noOtherNode } from '../../../control/orchestrator/volumes/plan-copies.js'
import { copiedWith, schedulesOf } from '../../../control/orchestrator/volumes/schedules.js'
import { absenceOf, followersOf } from '../../../control/orchestrator/volumes/targets.js'
import { isBackupCopy } from '../../../model/data/copy-volume.js'
import { isLost } from '../../../model/data/rebuild.js'
import { isMidway, legIdOf } from '../../../model/data/restore.js'
import { isSlotVolume, retiredPrefix, withoutEngineName } from '../../../model/data/slot-volume.js'
import { ageText, type DataCopy, isActive, type Transfer, type TransferPlan } from '../../../model/data/transfer.js'
import { describeData, shellName, sourceOf, unscopedData } from '../../../model/data/volume.js'
import { saysDiskIsFull, transferReasonOf } from '../../../model/legacy-text/transfer.js'
import { describeTransferReason } from '../../../model/reasons/transfer.js'
import { moveRefusals, rejectEviction } from '../../../model/tasks/eviction.js'
import { isTerminal } from '../../../model/tasks/task.js'
import { canSee, inNamespace, type Visibility } from '../../../model/tenants/namespace.js'
import type { SpareCopy, transferMethods, VolumeTransfer } from '../../../protocol/contract/data/transfers.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import { confinedNamespaceOf as namespaceOfCaller } from '../../../protocol/contract/principal.js'
import type { Op } from '../../../protocol/store/command.js'
import { findNode } from '../../../protocol/store/queries.js'
import { restorePointsOf } from '../../../protocol/store/resources/backup/restore-points.js'
import { rejectOverQuota } from '../../../protocol/store/resources/namespace/quotas.js'
import { undoCopyOf } from '../../../protocol/store/resources/transfer/legs.js'
import {
  activeTransferOf,
  copiesOf,
  groupOf,
  isInUse,
  nodeOfCopy,
  tasksWithData,
} from '../../../protocol/store/resources/transfer/queries.js'
import { namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { frameOf } from '../../../runtime/files/mirror/changes.js'
import { existingCopies } from '../disks/existing-copies.js'
import { fatesOf } from '../fates.js'
import { bindingNamed } from '../handlers.js'
import { surveyNode } from '../slots/controller.js'
import { mayBeFilled, retargetCopy } from '../slots/names.js'
import { evacuateStacks } from '../stacks/move.js'
import { warningsOfFollowers } from '../stacks/present-files.js'
import { dataIntegrityProblem, movePlan, returnPlan, sameNamespace, senderOf, transferError } from './begin.js'
import { newerBackupMessage } from './data-hints.js'
import { exportFrames } from './export.js'
import type { FinishedTransfers } from './finished.js'
import { arrivalOps, inPlaceLocations } from './in-place.js'
import { leavingData } from './leaving.js'
import { bytesLeftIn, snapshotLocationsOf } from './locations.js'
import { presentRetention } from './present-retention.js'
import { restorePlan } from './restore-plan.js'
import { destinationOf } from './seen-data.js'

const requestTimeoutMs = 30_000
const never = new AbortController().signal

export function transferHandlers(
  deps: ControlDeps & { readonly bulk: BulkTransport },
  { submit, once }: CommandWriter,
  finished: FinishedTransfers,
): Handlers<keyof typeof transferMethods> {
  const { engines, bulk, clock } = deps
  const view = () => deps.store.view()
  const nodeNamed = (ref: string | undefined) => (ref === undefined ? undefined : findNode(view(), ref))
  const begin = async (
    context: CallContext,
    plan: (id: string) => Promise<TransferPlan> | TransferPlan,
    more: readonly Op[] = [],
  ): Promise<VolumeTransfer> => {
    const id = idFrom(context.requestId)
    await once(context, async () => submit([{ op: 'transfer.begin', ...(await plan(id)) }, ...more], context))
    return presentTransfer(view(), view().transfer(id) ?? throwNotFound('transfer', id))
  }
  /** Waits up to 10 seconds for nodes to delete the dropped copies of this volume. */
  const awaitDeletions = async (name: string, { signal }: CallContext): Promise<void> => {
    const isPending = (copy: DataCopy) => copy.isDropped && copy.names.includes(name) && view().node(copy.node)?.state === 'ready'
    for (let waits = 0; waits < 100 && [...view().dataCopies()].some(isPending); waits++) await pause(clock, 100, signal)
  }
  const openUpload = (visibility: Visibility, id: string) => {
    const dataCopy = copyById(view(), visibility, id)
    if (dataCopy.kind !== 'upload' || isInUse(view(), dataCopy)) throwNotFound('upload', id)
    const bytesMax = dataCopy.isInPlace ? undefined : bytesLeftIn(view(), dataCopy.namespace, [dataCopy])
    // `volumes.inventory` opens the node's upload session, so only the locations of that first offer take effect.
    return {
      dataCopy,
      offer: (places = snapshotLocationsOf(dataCopy)) =>
        engines.call(dataCopy.node, 'offerUpload', { id, places, bytesMax }, requestTimeoutMs),
    }
  }
  /** Drops an upload that has filled the disk, which running tasks also need, and rethrows the error. */
  const dropIfFull = async ({ id, kind }: DataCopy, error: unknown): Promise<never> => {
    if (kind === 'upload' && saysDiskIsFull(messageOf(error)))
      await deps.store.submit([{ op: 'spare.drop', id, kind }], { by: 'leader' })
    throw error
  }
  return {
    'volumes.move': async ({ name: inputName, node, force }, context) => {
      const [name, to] = [bindingNamed(view(), context, inputName), findNode(view(), node)]
      const moves = [...view().transfers()].filter(
        (each) => each.kind === 'move' && each.names.includes(name) && each.to.node === to.id,
      )
      const isThere = volumeOwnerOf(view(), name)?.node === to.id
      const known = moves.find((each) => isActive(each) || (isThere && (each.phase === 'starting' || each.phase === 'done')))
      if (known !== undefined) return presentTransfer(view(), known)
      if (isThere) throw transferError(`the ${describeData(name)} is on ${to.name} already`)
      return await begin(context, async (id) => {
        // `groupOf` adds the volumes that must move too, because the same tasks use them or their paths overlap.
        const names = sameNamespace(view(), name, groupOf(view(), [name], senderOf(view(), name).id))
        const followers = new Set(force ? [] : followersOf(view(), names).flatMap(({ service }) => view().service(service) ?? []))
        const fates = await fatesOf(deps, [...followers], 'move', senderOf(view(), name).id)
        rejectEviction(`the move of the ${describeData(name)}`, moveRefusals(fates))
        // An earlier move may have left its original on the target. If no task has run since, it equals the current data, and can
        // be dropped.
        const untried = [...view().dataCopies()].filter((each) => each.kind === 'source' && !each.isTried && each.node === to.id)
        const drops = untried.flatMap(({ id, names }): Op[] => (names.includes(name) ? [{ op: 'spare.release', id }] : []))
        if (drops.length > 0 && (await dataIntegrityProblem(deps, names, senderOf(view(), name).id, true)) === undefined)
          await deps.store.submit(drops, { by: 'leader' })
        await awaitDeletions(name, context)
        return await movePlan(deps, id, names, to)
      })
    },
    'volumes.moveBack': ({ name }, context) =>
      begin(context, async (id) => {
        const binding = bindingNamed(view(), context, name)
        const plan = returnPlan(view(), id, binding)
        const warnings = [...(plan.warnings ?? []), ...(await warningsOfFollowers(deps, binding, plan.to))]
        return warnings.length === 0 ? plan : { ...plan, warnings }
      }),
    'volumes.cancel': async ({ name: inputName }, context) => {
      const name = bindingNamed(view(), context, inputName)
      const isRepeated = view().outcomeOf(context.requestId) !== undefined
      const cancelled = [...view().transfers()].find(
        (each) => isRepeated && each.phase === 'cancelled' && each.names.includes(name),
      )
      const { id = '' } = cancelled ?? activeTransferOf(view(), [name]) ?? {}
      if (id !== '') await submit([{ op: 'transfer.abandon', id, as: 'cancelled', reason: '' }], context)
      const transfer = view().transfer(id)
      if (transfer?.phase === 'cancelled' || transfer?.leg === 'revert') return presentTransfer(view(), transfer)
      if (transfer !== undefined && isMidway(transfer))
        throw transferError(
          `the ${describeData(name)} is being overwritten, and its earlier data was not kept; let the restore finish`,
        )
      throw transferError(
        `the ${describeData(name)} is not being copied; a move that has switched goes back with \`skein volume move ${shellName(name)} --back\``,
      )
    },
    // Begins moving all stacks and volumes off a node, for a drain.
    'volumes.evacuate': async ({ node }, context) => {
      const from = findNode(view(), node)
      await once(context, async () => {
        // A volume from before level 8 may have no record yet.
        if (from.state === 'ready')
          await surveyNode(deps, from, (ops) => deps.store.submit(ops, { by: 'leader' })).catch(noneIfOrdinary)
        const { ops, plans } = await evacuateStacks(
          deps,
          from,
          (name) => idFrom(context.requestId + name),
          context.signal ?? never,
        )
        for (const name of leavingData(view(), from, deps.store.time.now())) {
          if (plans.some(({ names }) => names.includes(name)) || activeTransferOf(view(), [name])?.kind === 'move') continue
          await awaitDeletions(name, context)
          plans.push(await movePlan(deps, idFrom(context.requestId + name), groupOf(view(), [name], from.id), undefined, plans))
        }
        await submit([...ops, ...plans.map((plan): Op => ({ op: 'transfer.begin', ...plan }))], context)
      })
      const isLeaving = (each: Transfer) =>
        each.kind === 'move' && each.from.node === from.id && (isActive(each) || each.phase === 'starting')
      return [...view().transfers()].filter(isLeaving).map((each) => presentTransfer(view(), each))
    },
    // Takes a snapshot. With `forExport` it is temporary and on the same node, and is skipped if no task uses the data.
    'volumes.copy': async ({ name: inputName, to, forExport, pin }, context) => {
      const name = bindingNamed(view(), context, inputName)
      // Wait for an off-site backup's temporary snapshot. It is deleted once the backup has read it, so it cannot be shared.
      const isBackedUp = () => isBackupCopy(activeTransferOf(view(), [name]) ?? { id: '' })
      for (let waits = 0; waits < 500 && isBackedUp(); waits++) await pause(clock, 200, context.signal)
      const [from, isAutomatic] = [senderOf(view(), name), view().volume(name)?.automatic !== undefined]
      const writers = tasksWithData(view(), [name]).filter(
        (task) => !isTerminal(task.observed) && (isAutomatic || copiedWith(view(), task).includes(name)),
      )
      if (forExport && writers.length === 0) return null
      const running = activeTransferOf(view(), [name])
      const pinning = (id: string): readonly Op[] => (pin ? [{ op: 'spare.pin', id, isPinned: true }] : [])
      if (running?.kind === 'copy' && !isBackupCopy(running) && (forExport || running.keep !== undefined)) {
        if (pin) await submit(pinning(running.id), context)
        return presentTransfer(view(), view().transfer(running.id) ?? running)
      }
      const planned = (id: string): TransferPlan => {
        const serving = writers.filter(isServing)
        const task = serving.find(({ service }) => view().service(service)?.spec.backup !== undefined) ?? serving[0]
        const target = forExport ? from : (nodeNamed(to) ?? copyTargetFor(view(), task, from))
        const scheduled = schedulesOf(view()).find(({ names }) => names.includes(name))?.names
        const together = scheduled ?? (task && copiedWith(view(), task)) ?? [name]
        const names = sameNamespace(view(), name, forExport || isAutomatic ? [name] : together)
        const blocker = target === undefined ? `${noOtherNode}; --to ${from.name} stores it on its own node` : absenceOf(target)
        const { keep, ...plan } = copyPlan(view(), id, names, from, target ?? from, task)
        if (blocker !== undefined || plan.parts.length === 0)
          throw transferError(`the ${describeData(name)} cannot be copied: ${blocker ?? 'it has no data yet'}`)
        return forExport || keep === undefined ? plan : { ...plan, keep }
      }
      return await begin(context, planned, pinning(idFrom(context.requestId)))
    },
    'volumes.pin': ({ id, isPinned }, context) =>
      once(context, () => {
        const { namespace } = view().dataCopy(id) ?? view().transfer(id) ?? throwNotFound('copy', id)
        if (!canSee(context, { ...inNamespace(namespace) })) throwNotFound('copy', id)
        return submit([{ op: 'spare.pin', id, isPinned }], context)
      }),
    'volumes.restore': async ({ name: inputName, copy, to, force, all }, context) => {
      const name = bindingNamed(view(), context, inputName)
      const running = activeTransferOf(view(), [name])
      const isRepeated = running?.kind === 'restore' && running.leg !== 'revert' && (copy ?? running.spare) === running.spare
      if (isRepeated && !(all && untouchedBy(view(), running).length > 0)) return presentTransfer(view(), running)
      // An in-place upload was written straight into the volume, so its restore only has to be recorded.
      const arrived = view().dataCopy(copy ?? '')?.isInPlace && copyNamed(view(), context, name, copy)
      if (arrived) await submit(await arrivalOps(deps, idFrom(context.requestId), arrived), context)
      return await begin(context, async (id) => {
        await awaitDeletions(name, context)
        const backupAfter = (atMs?: number) =>
          (copy ?? 'newest') === 'newest' ? newerBackupMessage(view(), name, atMs, clock.wallMs()) : undefined
        const offSite = restorePointsOf(view(), name).some((each) => each.kind === 'snapshot' && !each.isUnreachable)
          ? undefined
          : backupAfter()
        const dataCopy = copyNamed(view(), context, name, copy, offSite)
        if (offSite !== undefined && (nodeOfCopy(view(), dataCopy)?.state ?? 'down') === 'down')
          throw transferError(`the snapshot ${dataCopy.id} cannot be read: ${dataCopy.nodeName} is down or gone; ${offSite}`)
        const target = nodeNamed(to ?? (dataCopy.kind === 'upload' ? dataCopy.node : undefined))
        const origin = dataCopy.retired && view().dataCopy(dataCopy.id)?.sources[0]
        const plan = await restorePlan(deps, id, dataCopy, { name, to: target, force, all, origin }).catch((error) =>
          dropIfFull(dataCopy, error),
        )
        const older = olderSnapshotMessage(deps.store, name, copy, dataCopy)
        const newer = backupAfter(dataCopy.atMs)
        const warnings = [...(plan.warnings ?? []), ...(await warningsOfFollowers(deps, name, plan.to))]
        if (older !== undefined) warnings.push(`${older}, and is restored instead`)
        if (newer !== undefined) warnings.push(`${newer}, with --force once this restore is done`)
        return warnings.length === 0 ? plan : { ...plan, warnings }
      })
    },
    'volumes.transfer': async ({ id }, context) => {
      const transfer = view().transfer(id) ?? finished.get(id)
      const found = transfer && presentTransfer(view(), transfer)
      return found && (canSee(context, found) || namespaceOfCaller(context.principal) === undefined)
        ? found
        : throwNotFound('transfer', id)
    },
    'volumes.transfers': async (_params, context) => {
      const items = [...view().transfers()]
        .sort((a, b) => b.startedAtMs - a.startedAtMs)
        .map((each) => presentTransfer(view(), each))
      return { items: items.filter((each) => canSee(context, each)), version: view().version, stale: false }
    },
    'volumes.copies': async ({ retired = false }, context) => {
      const copies = [...view().dataCopies()]
        .filter((each) => !each.isDropped && canSee(context, each) && Boolean(each.retired) === retired)
        .sort((a, b) => b.atMs - a.atMs)
      return { items: (await existingCopies(deps, copies)).map(presentCopy), version: view().version, stale: false }
    },
    'volumes.discard': ({ id }, context) =>
      once(context, async () => {
        const copy = copyById(view(), context, id)
        if (isInUse(view(), copy)) throw transferError(`the snapshot ${id} is being restored; wait for that, or cancel it`)
        await submit([{ op: 'spare.drop', id, kind: copy.kind }], context)
      }),
    async *'volumes.export'({ name: inputName, copy, live, have }, context) {
      // A retired volume is read under its own name, which its slot may no longer have.
      const retired = copy?.startsWith(retiredPrefix) ? copyById(view(), context, copy) : undefined
      const name = retired?.names[0] ?? bindingNamed(view(), context, inputName)
      const dataCopy = retired ?? (copy === undefined ? undefined : copyNamed(view(), context, name, copy))
      const older = dataCopy && olderSnapshotMessage(deps.store, name, copy, dataCopy)
      if (older !== undefined) throw transferError(`${older}; name it with --copy`)
      yield* exportFrames(deps, { name, dataCopy, live, have, mustBeIntact: copy === 'newest' }, context.signal ?? never)
    },
    // Begins or resumes an import. The client then lists what has already arrived (`inventory`), sends the rest (`feed`, ending
    // with an empty chunk), and calls `restore`.
    'volumes.upload': async ({ name: inputName, to, force }, context) => {
      const name = bindingNamed(view(), context, inputName)
      if (!mayBeFilled(view(), name)) throwNotFound('volume', inputName)
      // An import over existing data may be the way to clean up.
      if (!view().volume(name)?.hasData)
        rejectOverQuota(view(), context.namespace, 'volumeBytes', { subject: describeData(name), more: 1 })
      const id = idFrom(context.requestId)
      await awaitDeletions(name, context)
      const earlier = [...view().dataCopies()].find((each) => each.kind === 'upload' && !each.isDropped && each.names[0] === name)
      const request = { name, to: nodeNamed(to), force }
      // Resume an in-place upload without planning again: it already occupies the location that a plan requires to be free.
      const goesOn =
        earlier?.isInPlace && isLost(view().volume(name)) && (request.to ?? view().node(earlier.node))?.id === earlier.node
      const plan = goesOn
        ? { to: { node: earlier.node, nodeName: earlier.nodeName } }
        : await restorePlan(deps, id, { names: [name], sources: [sourceOf(name)] }, request)
      const isRetained = earlier?.node === plan.to.node && (goesOn || !earlier.isInPlace)
      const drops: Op[] = earlier === undefined || isRetained ? [] : [{ op: 'spare.drop', id: earlier.id, kind: earlier.kind }]
      const upload = isRetained ? earlier.id : id
      await submit([...drops, { op: 'spare.upload', id: upload, name, to: plan.to, ...inNamespace(context.namespace) }], context)
      return upload
    },
    async *'volumes.inventory'({ id }, context) {
      const { dataCopy, offer } = openUpload(context, id)
      await engines.call(dataCopy.node, 'endData', { id }, requestTimeoutMs)
      yield frameOf({ type: 'destination', ...(await destinationOf(deps, dataCopy.names[0] ?? '')) })
      const locations = dataCopy.isInPlace ? await inPlaceLocations(deps, dataCopy, context.signal) : undefined
      yield* bulk.read(await offer(locations), null, context.signal ?? never)
    },
    'volumes.feed': ({ id, offset, data }, context) =>
      once(context, async () => {
        const { dataCopy, offer } = openUpload(context, id)
        const sizeBytes = await bulk
          .write(await offer(), offset, [data], context.signal ?? never)
          .catch((error) => dropIfFull(dataCopy, error))
        if (data.length > 0) return
        if (typeof sizeBytes !== 'number' || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0)
          throw transferError('the upload is incomplete; repeat the command')
        await engines.call(dataCopy.node, 'endData', { id }, requestTimeoutMs)
        const to = { node: dataCopy.node, nodeName: dataCopy.nodeName }
        await submit(
          [{ op: 'spare.upload', id, name: dataCopy.names[0] ?? '', to, sizeBytes, ...inNamespace(dataCopy.namespace) }],
          context,
        )
      }),
    // A node asks whether a round of copying (`pass`), or without `pass` a deletion, is still wanted. Its instruction may have
    // come from a former leader.
    'volumes.confirm': async ({ ref, id, pass }) => {
      const transfer = [...view().transfers()].find((each) => legIdOf(each.id, each.leg) === id)
      const copy = view().dataCopy(id)
      if (pass === undefined) return copy?.isDropped === true && nodeOfCopy(view(), copy)?.id === ref
      return transfer !== undefined && isActive(transfer) && transfer.pass === pass && transfer.to.node === ref
    },
  }
}

/** Ignores an expected error of the survey, because the move itself then reports why the engine is unavailable. */
function noneIfOrdinary(error: unknown): undefined {
  if (!isOrdinary(error)) throw error
}

function throwNotFound(kind: string, ref: string, advice?: string): never {
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${kind} ${ref}: there is none${advice ? `; ${advice}` : ''}`, { kind, ref })
}

function copyById(view: StoreView, visibility: Visibility, id: string): DataCopy {
  const copy = view.dataCopy(id)
  if (copy !== undefined && !copy.isDropped && canSee(visibility, copy)) return copy
  const expired =
    'that retired volume has expired, was deleted early, or is in use again (see `skein events`), so nothing was changed'
  return throwNotFound('copy', id, id.startsWith(retiredPrefix) ? expired : undefined)
}

/** Finds a copy by its id. `newest` means the newest snapshot whose node is up, if there is one. */
function copyNamed(view: StoreView, visibility: Visibility, name: string, id = 'newest', advice?: string): DataCopy {
  const all = id === 'newest' ? copiesOf(view, name) : [copyById(view, visibility, id)]
  const copy = all.find((each) => nodeOfCopy(view, each)?.state === 'ready') ?? all[0]
  const isComplete = copy?.kind === 'copy' || copy?.retired !== undefined || (copy?.kind === 'upload' && !copy.isOpen)
  const retired = isSlotVolume(name) ? 'name a retired volume of `skein volume snapshot ls --retired` with --copy' : undefined
  return (
    (isComplete && retargetCopy(view, copy, name)) ||
    throwNotFound('copy', `${id === 'newest' ? '' : `${id} `}of the ${describeData(name)}`, advice ?? retired)
  )
}

/** Explains why the newest copy was asked for, but an older one was found. */
function olderSnapshotMessage(
  store: ControlDeps['store'],
  name: string,
  requested: string | undefined,
  found: DataCopy,
): string | undefined {
  const [newest = found] = (requested ?? 'newest') === 'newest' ? copiesOf(store.view(), name) : []
  if (newest.id === found.id) return undefined
  const away = `the newest snapshot of the ${describeData(name)}, ${newest.id}, cannot be reached on ${newest.nodeName}`
  return `${away}; the older snapshot ${found.id} is ${ageText(store.time.now() - found.atMs)} old`
}

/** The volumes in a restore's snapshot that it does not restore. */
function untouchedBy(view: StoreView, { spare = '', names }: Transfer): readonly string[] {
  const { names: all = [], sources = [], retired } = view.dataCopy(spare) ?? {}
  const restored = names.map(withoutEngineName)
  return retired ? [] : all.filter((name) => !restored.includes(withoutEngineName(name)) && sources.includes(sourceOf(name)))
}

function presentRestore(view: StoreView, transfer: Transfer): Partial<VolumeTransfer> {
  const { leg, warnings } = transfer
  const undo = undoCopyOf(view, transfer)
  const untouched = untouchedBy(view, transfer).map(unscopedData)
  return {
    ...(leg && isActive(transfer) && { leg }),
    ...(warnings && { warnings }),
    ...(untouched.length > 0 && { untouched }),
    ...(undo && { undo: presentCopy(undo) }),
  }
}

function presentTransfer(view: StoreView, transfer: Transfer): VolumeTransfer {
  const { id, kind, names, from, to, phase, copiedBytes, totalBytes, failedTask, startedAtMs } = transfer
  const where = inNamespace(namespaceOfData(view, names[0] ?? ''))
  const cause = transferReasonOf(transfer)
  const reason = cause === undefined || cause.code === 'task-failed' ? transfer.reason : describeTransferReason(cause)
  const state = { phase, copiedBytes, totalBytes, reason, ...(failedTask && phase === 'starting' && { failedTask }) } as const
  return {
    id,
    ...where,
    kind,
    volumes: names.map(unscopedData),
    from: from.nodeName,
    to: to.nodeName,
    ...state,
    ...(cause && { cause }),
    ...(transfer.pausedMs && { pausedMs: transfer.pausedMs }),
    ...(transfer.omissions?.length && { omissions: transfer.omissions }),
    ...(kind === 'restore' && presentRestore(view, transfer)),
    ...(kind === 'copy' && presentRetention(view, transfer)),
    ...(kind === 'return' && transfer.warnings && { warnings: transfer.warnings }),
    ...(transfer.scheduledAtMs !== undefined && { isScheduled: true }),
    startedAt: new Date(startedAtMs),
  }
}

function presentCopy(copy: DataCopy): SpareCopy {
  const { id, namespace, kind, names, nodeName, sizeBytes, atMs, isUndo, isPinned, retired, expiresAtMs } = copy
  // The data of an earlier namespace keeps its full name.
  const volumes = names.map(namespace === undefined ? withoutEngineName : unscopedData)
  return {
    id,
    ...inNamespace(namespace),
    kind: isUndo ? 'undo' : (kind as SpareCopy['kind']),
    volumes,
    nodeName,
    sizeBytes,
    takenAt: new Date(atMs),
    ...(retired && { isRetired: true }),
    ...(isPinned && { isPinned }),
    ...(expiresAtMs && { expiresAt: new Date(expiresAtMs) }),
  }
}

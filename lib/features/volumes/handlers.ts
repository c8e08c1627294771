/**
 * The managers' RPC handlers for volumes. They combine what the nodes' Docker engines report with the store's "bindings", which
 * record the node that has a volume's or directory's data. A binding's "mark" is a fingerprint that shows if the data was
 * replaced. A "loose" volume is an image's VOLUME or an anonymous volume that does not tie its task to the node.
 */

import { SkeinError } from '../../base/errors.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import type { CommandWriter } from '../../control/manager/api/writer.js'
import { dataStatsOf } from '../../control/orchestrator/volumes/data-stats.js'
import { isCopyVolume } from '../../model/data/copy-volume.js'
import { volumeNameForm } from '../../model/data/mount.js'
import { isSlotVolume, withoutEngineName } from '../../model/data/slot-volume.js'
import {
  clusterLabel,
  dataOf,
  describeData,
  isPath,
  isRelative,
  matchesSourceName,
  scopedData,
  shellName,
  sourceOf,
  unscopedData,
  volumesOf,
} from '../../model/data/volume.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import { newServiceSpec } from '../../model/spec/new-spec.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { isTerminal } from '../../model/tasks/task.js'
import { canSee, inNamespace, namespaceOf, type Visibility } from '../../model/tenants/namespace.js'
import type { Volume, VolumeCopy, volumeMethods } from '../../protocol/contract/data/volumes.js'
import type { Op } from '../../protocol/store/command.js'
import { namespaceView } from '../../protocol/store/namespace-view.js'
import { findNode, findService } from '../../protocol/store/queries.js'
import { restorePointsOf } from '../../protocol/store/resources/backup/restore-points.js'
import { scopedIn } from '../../protocol/store/resources/namespace/queries.js'
import { rejectOverQuota } from '../../protocol/store/resources/namespace/quotas.js'
import { unboundVolumesIn } from '../../protocol/store/resources/namespace/volume-count.js'
import { overtakingOfRemoval } from '../../protocol/store/resources/release/fence-ops.js'
import { rejectBusy, transferBusyError } from '../../protocol/store/resources/transfer/ends.js'
import { activeTransferOf } from '../../protocol/store/resources/transfer/queries.js'
import { boundVolumesOfTask, namespaceOfData, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import { slotVolumesOf } from '../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { changedData } from './changed-data.js'
import { holdsDatabase } from './database-files.js'
import { rejectOfflineNodes, withdrawBinding } from './deletion.js'
import { isDescribed, knownCopies } from './disks/copies.js'
import { fatesOf } from './fates.js'
import { rejectHiddenDatabase } from './slots/hidden-database.js'
import { slotBindingNamed } from './slots/names.js'
import { slotOf } from './slots/volume-use.js'
import { admitTask } from './transfers/admit.js'
import { adoptVolumes, type PlannedSpec, plannedIn } from './transfers/adopt.js'
import { mayBeSame } from './transfers/data-decision.js'
import { type BindOp, rebindOps } from './transfers/rebind.js'
import { reserveOps } from './transfers/reserve.js'
import { checkedOps, releasedCopy, retainedFilesOps } from './transfers/sent-files.js'

/** An engine that takes longer is left out of the list. */
export const listWithinMs = 5_000

type VolumeDeps = Pick<ControlDeps, 'store' | 'engines' | 'clock'>

export function volumeHandlers(deps: VolumeDeps, { submit, once }: CommandWriter): Handlers<keyof typeof volumeMethods> {
  const view = () => deps.store.view()
  return {
    'volumes.list': async ({ loose }, context) => {
      const all = (await listVolumes(deps)).filter((volume) => canSee(context, volume) && (loose || volume.binding !== 'loose'))
      return { items: all.map(withDisplayName), version: view().version, stale: false }
    },
    'volumes.plan': async ({ operation, services: refs, node }, context) => {
      const named = refs?.map((ref) => findService(namespaceView(view(), context), ref))
      const services = named ?? [...view().services()].filter((service) => canSee(context, service))
      return { items: await fatesOf(deps, services, operation, node === undefined ? undefined : findNode(view(), node).id) }
    },
    'volumes.get': async ({ name }, context) => {
      const volume = await findVolume(deps, bindingNamed(view(), context, name))
      const restorePoints = restorePointsOf(view(), volume.name)
      return { ...withDisplayName(volume), ...(restorePoints.length > 0 && { restorePoints }) }
    },
    'volumes.remove': async ({ name: inputName, force }, context) => {
      let nodes: readonly string[] = []
      await once(context, async () => {
        const volume = await findVolume(deps, bindingNamed(view(), context, inputName))
        const { name } = volume
        if (isRelative(inputName)) {
          const message = `${inputName} may be another stack's folder; to remove it, give its full name ${shellName(name)}`
          throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, {
            kind: 'volume',
            ref: inputName,
            candidates: [unscopedData(name)],
          })
        }
        rejectBusy(view(), [name])
        // The removal of a stack or a namespace means all of its data.
        const isWanted = force || context.deploy !== undefined || view().namespace(context.namespace)?.isPurging
        if (!isWanted && volume.node === undefined && volume.copies.length > 1) {
          const where = volume.copies.map(({ nodeName }) => nodeName).sort()
          const message = `${where.join(', ')} each have a ${describeData(name)} with data of its own; --force (force) deletes all of them; nothing was changed`
          throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { kind: 'volume', ref: inputName, candidates: where })
        }
        const isReached = !(await isLost(deps, volume))
        // Check now whether a later deploy has superseded this stack removal. The final write would be rejected, but by then the
        // data would be gone.
        const overtaking = context.deploy && overtakingOfRemoval(view(), { ...context.deploy, ...inNamespace(context.namespace) })
        if (overtaking) throw overtaking
        // Delete the originals that earlier moves have kept, unless the volume's node is lost: they may then be all that is left.
        const sources = [...view().dataCopies()].filter(
          ({ kind, names }) => isReached && kind === 'source' && names.every((each) => each === name),
        )
        if (isReached) await deleteData(deps, submit, volume, context)
        else if (!force) {
          throw new SkeinError('ERR_SKEIN_PRECONDITION', lostDataMessage(view(), withDisplayName(volume)), {
            what: 'node is down',
            reason: 'node-unavailable',
          })
        }
        await submit([...sources.map(({ id }): Op => ({ op: 'spare.release', id })), { op: 'volume.forget', name }], context)
        if (volume.node === undefined) nodes = volume.copies.map(({ nodeName }) => nodeName).sort()
      })
      return nodes.length > 1 ? { nodes } : null
    },
    // Lets these services start although their data was deleted or emptied while they were stopped.
    'volumes.acceptEmpty': async ({ specs }, context) => {
      const names = await changedData(deps, specs, context.namespace)
      const binds = await Promise.all(
        names.map((name) => bindingFor(deps, name, volumeOwnerOf(view(), name)?.node ?? '', { empty: true })),
      )
      if (binds.length > 0) await submit(binds, context)
      return { items: names.map((name) => describeData(unscopedData(name))) }
    },
    'volumes.checkRemoval': async ({ names, isEverywhere }, context) => {
      const bindings = names.map((inputName) => bindingNamed(view(), context, inputName))
      const transfer = activeTransferOf(view(), bindings)
      if (transfer !== undefined) throw transferBusyError(transfer)
      await rejectOfflineNodes(deps, bindings, isEverywhere)
      return null
    },
    'volumes.bind': async ({ name: inputName, node, empty }, context) => {
      const name = bindingNamed(view(), context, inputName)
      await once(context, async () => {
        const isCounted = view().volume(name) !== undefined || unboundVolumesIn(view(), context.namespace).has(name)
        rejectOverQuota(view(), context.namespace, 'volumes', { subject: describeData(name), more: Number(!isCounted) })
        const bind = await bindingFor(deps, name, node, { empty })
        await submit(rebindOps(view(), bind), context)
      })
      return withDisplayName(await findVolume(deps, name))
    },
    'volumes.reserve': async ({ specs }, context) => {
      const ops = await bindingsFor(deps, specs, context.namespace)
      if (ops.length > 0) await submit(ops, context)
      return null
    },
    // Whether any of these volumes contains a database's files.
    'volumes.holdDatabase': async ({ names }, context) => {
      const meant = (binding: string): boolean =>
        namespaceOfData(view(), binding) === context.namespace &&
        names.some((inputName) => unscopedData(binding) === inputName || matchesSourceName(binding, inputName))
      const bindings = Array.from(view().volumes(), ({ name }) => name).filter(meant)
      return (await Promise.all(bindings.map((name) => holdsDatabase(deps, name)))).includes(true)
    },
    // A node reports whether its tasks have changed their writable copy of uploaded files. An unchanged copy that the node no
    // longer needs is deleted.
    'files.report': async ({ ref, task: id, report }, context) => {
      const [task, node] = [view().taskById(id), view().node(ref)]
      if (task?.node !== ref || node === undefined) return null
      const released = report.type === 'unchanged' ? releasedCopy(view(), task, node, report.copy) : undefined
      const ops =
        report.type === 'unchanged'
          ? (released?.names ?? []).map((name) => ({ op: 'volume.forget', name }) as const)
          : report.type === 'checked'
            ? checkedOps(view(), task, node, report)
            : retainedFilesOps(view(), task, node, report)
      if (ops.length > 0) await submit(ops, { ...context, principal: { ...context.principal, name: '' } })
      // A copy that stays behind does no harm.
      if (released !== undefined) await deps.engines.callAll([node], 'removeVolume', { name: released.volume }, listWithinMs)
      return null
    },
    // A node asks whether a task may mount its data, before it creates the container.
    'volumes.admit': async (params, context) => {
      const { admission, ops } = await admitTask(deps, params)
      if (ops.length > 0) await submit(ops, { ...context, principal: { ...context.principal, name: '' } })
      return admission
    },
  }
}

/** The operations that bind the data of these services before the first of them is placed. */
export async function bindingsFor(
  { store, engines }: VolumeDeps,
  specs: readonly ServiceSpec[],
  namespace: string,
): Promise<readonly Op[]> {
  const planned: PlannedSpec[] = []
  for (const inputSpec of specs) {
    const was = store.view().serviceByName(inputSpec.name, namespace)
    const spec = newServiceSpec(inputSpec, was?.spec)
    await rejectHiddenDatabase({ store, engines }, was, spec)
    planned.push(plannedIn(store.view(), namespace, was?.id ?? '', spec))
  }
  const adopted = await adoptVolumes(store.view(), engines, planned)
  return [...adopted, ...reserveOps(store.view(), planned, adopted)]
}

/**
 * The name of the binding that the caller means. A path alone stands for its binding, if it has only one.
 * @throws {SkeinError} ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_NOT_FOUND
 */
export function bindingNamed(view: StoreView, { namespace }: Visibility, inputName: string): string {
  const name = scopedData(scopedIn(view, namespace), inputName)
  const isOwn = (each: string): boolean => namespaceOfData(view, each) === namespace
  // The engine's name in such a binding is never the caller's choice.
  if (isSlotVolume(name) && view.volume(name) === undefined) throw noSuchVolume(inputName, inputName)
  const ofSlot = slotBindingNamed(view, namespace, name, inputName)
  if (ofSlot !== undefined && isOwn(ofSlot)) return ofSlot
  const isExact = !(isPath(inputName) || isRelative(inputName)) || view.volume(name) !== undefined
  const bound = isExact
    ? []
    : [...view.volumes()].map((each) => each.name).filter((each) => matchesSourceName(each, inputName) && isOwn(each))
  if (!isOwn(bound[0] ?? name)) throw noSuchVolume(inputName, inputName)
  if (bound.length <= 1) return bound[0] ?? name
  const names = bound.map(unscopedData)
  const message = `${inputName} is bound for several slots; name one of ${names.slice(0, 10).join(', ')}`
  throw new SkeinError('ERR_SKEIN_AMBIGUOUS', message, { kind: 'volume', ref: inputName, candidates: names.slice(0, 10) })
}

/** Converts the internal binding name to the name that users see. */
function withDisplayName(volume: Volume): Volume {
  return { ...volume, name: volume.namespace === undefined ? withoutEngineName(volume.name) : unscopedData(volume.name) }
}

/**
 * Rejects the removal of a namespace that still has volumes. The store does not record those of global services, so the engines
 * are asked.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export async function rejectUnboundVolumes(deps: VolumeDeps, namespace: string): Promise<void> {
  const left = (await listVolumes(deps))
    .filter((volume) => volume.namespace === namespace && !volume.binding)
    .map((volume) => withDisplayName(volume).name)
  if (left.length === 0) return
  const message = `namespace ${namespace} is not empty (volumes: ${left.slice(0, 5).join(', ')}); its deployers or the cluster's admin can remove those`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'namespace is not empty', reason: 'not-empty' })
}

function lostDataMessage(view: StoreView, { name, node = '', nodeName }: Volume): string {
  const record = view.node(node)
  return record?.state === 'ready' && engineDriverOf(record) === undefined
    ? `volume ${name} is on ${nodeName}, where no driver can delete it; delete the data yourself, then forget it with --force`
    : `volume ${name} is on ${nodeName}, which is down or gone; bring the node back, or give up the data with --force`
}

/** A node without tasks may stay `degraded` for long, so what counts is whether its engine responds. */
async function isLost({ store, engines }: VolumeDeps, { name, node, services, copies }: Volume): Promise<boolean> {
  if (node === undefined || copies.some((copy) => copy.node === node)) return false
  const view = store.view()
  const record = view.node(node)
  if (record === undefined || record.state === 'down') return true
  if (services.length === 0 && engineDriverOf(record) === undefined) return true
  // A slow engine must not cost a running task its binding.
  if ([...view.tasksOfNode(node)].some((task) => task.observed === 'running' && boundVolumesOfTask(view, task).includes(name)))
    return false
  return (await engines.callAll([record], 'listVolumes', {}, listWithinMs / 2)).length === 0
}

/**
 * The operation that binds the data to the node `ref`. With `empty`, missing data is accepted, and the next task creates it
 * (`awaits: 'creation'`).
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION
 */
async function bindingFor(
  { store, engines }: VolumeDeps,
  name: string,
  ref: string,
  { empty }: { readonly empty: boolean },
): Promise<BindOp> {
  const { id: node, name: nodeName } = findNode(store.view(), ref)
  const isKnown = store.view().volume(name) !== undefined || usersByVolume(store.view()).has(name)
  if (!isKnown && !volumeNameForm.test(name)) throw noSuchVolume(name)
  if (isSlotVolume(name) && slotOf(name) === 0) {
    const message = `the ${describeData(name)} belongs to a global service, which has its own data on each node; mount a named volume instead`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume', reason: 'not-applicable' })
  }
  const [inspection] = await engines.call(node, 'inspectData', { sources: [sourceOf(name)] }, listWithinMs)
  const bind = { op: 'volume.bind', name, node, hasData: true } as const
  if (inspection === undefined || inspection.state === 'missing') {
    if (empty) return { ...bind, awaits: 'creation' }
    const message = `${nodeName} lacks the ${describeData(name)}; copy the data there first, or accept a fresh start with --empty`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is missing', reason: 'data-unavailable' })
  }
  if (inspection.state === 'unknown') return empty ? { ...bind, awaits: 'creation' } : bind
  // After a first bind, tasks still wait for any other container that writes the volume. Binding the same data again accepts such
  // a writer.
  const isConfirmed =
    volumeOwnerOf(store.view(), name)?.node === node && mayBeSame(store.view().volume(name)?.mark, inspection.mark)
  if (!isConfirmed) return { ...bind, mark: inspection.mark, awaits: 'writers' }
  const acceptsWriters = !empty && inspection.writers.length > 0
  return { ...bind, mark: inspection.mark, ...(acceptsWriters && { acceptsWriters }) }
}

/** A bound volume is deleted only on its own node. A volume of the same name elsewhere holds other data. A directory stays. */
async function deleteData(
  { store, engines }: VolumeDeps,
  submit: CommandWriter['submit'],
  { name, node, services, copies }: Volume,
  context: CallContext,
): Promise<void> {
  if (services.length > 0) {
    const message = `volume ${unscopedData(name)} is used by ${services.slice(0, 10).join(', ')}; update or remove those services first`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is used', reason: 'in-use' })
  }
  const source = sourceOf(name)
  const view = store.view()
  // Slots on one node share the writable copy of uploaded files, so it is deleted only with the last of their bindings.
  const isShared = (other: string): boolean =>
    other !== name && sourceOf(other) === source && volumeOwnerOf(view, other)?.node === node
  if (isPath(source) || (isPath(name) && [...view.volumes()].some((other) => isShared(other.name)))) return
  const nodes = node === undefined ? copies.map((copy) => copy.node) : [node]
  const restore = await withdrawBinding(view, submit, name, context)
  await Promise.all(nodes.map((each) => engines.call(each, 'removeVolume', { name: source }, context.deadlineMs))).catch(
    async (error: unknown) => {
      await restore()
      throw error
    },
  )
}

async function findVolume(deps: VolumeDeps, name: string): Promise<Volume> {
  const volume = (await listVolumes(deps)).find((each) => each.name === name)
  if (volume !== undefined) return volume
  throw noSuchVolume(name)
}

function noSuchVolume(binding: string, ref = unscopedData(binding)): SkeinError<'ERR_SKEIN_NOT_FOUND'> {
  return new SkeinError('ERR_SKEIN_NOT_FOUND', `volume ${ref}: there is none; see the list of volumes`, { kind: 'volume', ref })
}

/** Leaves out the engines' volumes that neither the cluster nor one that it was restored from has created or adopted. */
async function listVolumes({ store, engines, clock }: VolumeDeps): Promise<readonly Volume[]> {
  const knownBefore = knownCopies(store.view())
  const responses = await engines.callAll(engines.nodes(), 'listVolumes', {}, listWithinMs)
  const view = store.view()
  const known = new Set([...knownBefore, ...knownCopies(view)])
  const copies = new Map<string, VolumeCopy[]>([...view.volumes(), ...view.automaticVolumes()].map(({ name }) => [name, []]))
  // The writable copy of uploaded files is listed under its bindings, if it has any.
  const ofPaths = new Set([...copies.keys()].filter(isPath).map(sourceOf))
  for (const { node, response } of responses) {
    for (const { name, driver, mountpoint, labels, isOurs, isOnNodeDisk } of response.filter((each) => !ofPaths.has(each.name))) {
      const owner = volumeOwnerOf(view, name)
      const isAdopted = owner === undefined ? view.volume(name) !== undefined && !isOnNodeDisk : owner.node === node.id
      const isInherited = view.volume(name) === undefined && view.cluster?.restoredFrom?.includes(labels[clusterLabel] ?? '')
      // Hide snapshot volumes, except those with neither a record nor metadata. These may be incomplete, and an operator must
      // decide about them.
      if ((!isOurs && !isAdopted && !isInherited) || (isCopyVolume(name) && isDescribed(known, name, response))) continue
      if (!copies.has(name)) copies.set(name, [])
      copies.get(name)?.push({ node: node.id, nodeName: node.name, driver, mountpoint, labels })
    }
  }
  const users = usersByVolume(view)
  const statsOf = dataStatsOf(view, clock.wallMs())
  return [...copies.keys()].sort().map((name) => {
    const { node, nodeName } = volumeOwnerOf(view, name) ?? {}
    const [services, automatic] = [[...(users.get(name) ?? [])].sort(), view.volume(name)?.automatic]
    return {
      name,
      ...inNamespace(namespaceOfData(view, name)),
      node,
      nodeName,
      services,
      copies: copies.get(name) ?? [],
      ...(view.volume(name)?.isUnchanged && { isUnchanged: true }),
      ...(automatic && { binding: automatic.hold === 'database' ? 'database' : 'loose', ...statsOf(sourceOf(name)) }),
      ...statsOf(name),
    }
  })
}

/**
 * A service uses the volumes of its current slots, and of its tasks that are still stopping. Scaled to 0, it keeps those of slot
 * 1.
 */
function usersByVolume(view: StoreView): ReadonlyMap<string, ReadonlySet<string>> {
  const users = new Map<string, Set<string>>()
  const add = (service: string, specVersion: number, slot: number): void => {
    const spec = view.spec(service, specVersion)
    if (spec === undefined) return
    const paths = dataOf(spec, service, slot).flatMap(({ name, binds }) => (binds && isPath(name) ? [name] : []))
    for (const name of [...volumesOf(spec, service, slot), ...paths]) {
      const namespace = namespaceOf(spec.task)
      const user = namespaceOfData(view, name) === namespace ? spec.name : `${namespace}/${spec.name}`
      users.set(name, (users.get(name) ?? new Set<string>()).add(user))
    }
  }
  for (const service of view.services()) {
    const { id, specVersion, spec, previous } = service
    for (const { name } of slotVolumesOf(view, service)) users.set(name, new Set([spec.name]))
    if (spec.task.mounts === undefined && previous?.task.mounts === undefined) continue
    add(id, specVersion, 1)
    for (const task of view.tasksOfService(id)) {
      if (!isTerminal(task.observed)) add(id, task.specVersion, task.slot)
      else if (task.desired !== 'remove') add(id, specVersion, task.slot)
    }
  }
  return users
}

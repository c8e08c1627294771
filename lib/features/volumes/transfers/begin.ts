/**
 * Validates a request to move a volume, or to move it back, and builds the plan of that "transfer". Restores share the checks. It
 * runs on the leader, queries the engines, and changes nothing. A move keeps the original data on the old node, as a `DataCopy`
 * of kind `source`.
 */

import { SkeinError } from '../../../base/errors.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { refOf } from '../../../control/orchestrator/volumes/plan-copies.js'
import { absenceOf, stopBlockerOf, targetsFor, unsuitabilityOf } from '../../../control/orchestrator/volumes/targets.js'
import { isSlotVolume } from '../../../model/data/slot-volume.js'
import type { DataCopy, TransferPlan } from '../../../model/data/transfer.js'
import { bindCommand, describeData, shellName, sourceOf } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { restorePointsOf } from '../../../protocol/store/resources/backup/restore-points.js'
import { rejectBusy } from '../../../protocol/store/resources/transfer/ends.js'
import { checkPlan, volumeExistsError } from '../../../protocol/store/resources/transfer/ops.js'
import { occupantOf, sourcesWithData } from '../../../protocol/store/resources/transfer/queries.js'
import { namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { slotLabelsOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { evaluateData } from './data-decision.js'

export type TransferDeps = Pick<ControlDeps, 'store' | 'engines'>

/** Inspecting a path starts a container. */
export const inspectTimeoutMs = 50_000

export function transferError(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'transfer', reason: 'transfer-refused' })
}

/** The node that has the data, if it can send it. */
export function senderOf(view: StoreView, name: string): Node {
  const owner = volumeOwnerOf(view, name)
  if (owner === undefined) {
    const message = `${describeData(name)}: none is bound to a node; see the list of volumes`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'volume', ref: shellName(name) })
  }
  const node = view.node(owner.node)
  const absence = node === undefined ? `${owner.nodeName} is gone` : absenceOf(node)
  if (node !== undefined && absence === undefined) return node
  throw transferError(`the ${describeData(name)} cannot be read: ${absence}`)
}

export function sameNamespace(view: StoreView, name: string, names: readonly string[]): readonly string[] {
  if (names.every((each) => namespaceOfData(view, each) === namespaceOfData(view, name))) return names
  throw transferError(
    `the ${describeData(name)} is tied to data of another namespace; the cluster's admin can move both with node drain --move-volumes`,
  )
}

/**
 * Why the node's data must not be copied, for example because it is missing or was replaced. A copy would spread the loss.
 * Undefined if it is intact.
 * @param isLeaving True for a move, which also requires that no foreign container writes the data.
 */
export async function dataIntegrityProblem(
  { store, engines }: TransferDeps,
  names: readonly string[],
  node: string,
  isLeaving: boolean,
) {
  const bindings = names.flatMap((name) => store.view().volume(name) ?? []).filter(({ hasData }) => hasData)
  const inspections = await engines.call(
    node,
    'inspectData',
    { sources: bindings.map(({ name }) => sourceOf(name)) },
    2 * lookUpMs,
  )
  for (const [index, binding] of bindings.entries()) {
    const { name, nodeName } = binding
    const inspection = inspections[index]
    if (inspection === undefined) return `${nodeName} does not respond`
    const decision = evaluateData({ binding, isWritten: false, here: { node, nodeName, inspection }, others: [], mayMove: false })
    if (decision.type === 'wait') return decision.why
    if (isLeaving && inspection.writers.length > 0)
      return `the container ${inspection.writers[0]} on ${nodeName} may write the ${describeData(name)}; stop it first`
  }
  return undefined
}

/** Without `to`, takes the first node that will do. @param planned The moves that will begin with this one. */
export async function movePlan(
  deps: TransferDeps,
  id: string,
  names: readonly string[],
  to: Node | undefined,
  planned: readonly TransferPlan[] = [],
  stack?: TransferPlan['stack'],
): Promise<TransferPlan> {
  const view = deps.store.view()
  const [name = ''] = names
  const from = senderOf(view, name)
  rejectBusy(view, names)
  // Only an exceeded disruption budget rejects the move. With any other blocker, it waits before it stops a task.
  const stop = stopBlockerOf(view, names, deps.store.time.now())
  const blocker = (await dataIntegrityProblem(deps, names, from.id, true)) ?? (stop?.isOverBudget ? stop.reason : undefined)
  if (blocker !== undefined) throw transferError(`the ${describeData(name)} cannot be moved: ${blocker}`)
  const volumes = await deps.engines.call(from.id, 'listVolumes', {}, 2 * lookUpMs)
  const parts = sourcesWithData(view, names).map((source) => {
    const own = names.find((name) => isSlotVolume(name) && sourceOf(name) === source)
    const labels = own === undefined ? volumes.find((each) => each.name === source)?.labels : slotLabelsOf(view, own)
    return { source, ...(labels && { labels }) }
  })
  const places = parts.map(({ source }) => ({ source }))
  const own = await deps.engines.call(from.id, 'lookAtData', { places }, inspectTimeoutMs)
  const others = [...view.nodes()].filter((node) => node.id !== from.id)
  const able = targetsFor(view, names, from.id, planned)
  return await planOnFirstUsableNode(name, to ? [to] : able.length > 0 ? able : others, async (target) => {
    const plan: TransferPlan = { id, kind: 'move', names, parts, from: refOf(from), to: refOf(target), ...(stack && { stack }) }
    const inspections = await checkTarget(deps, plan, target)
    const shared = inspections.findIndex(({ identity }, index) => identity !== '' && identity === own[index]?.identity)
    if (shared >= 0)
      throw volumeExistsError(parts[shared]?.source ?? '', target.name, 'both nodes see the same one, so bind it there instead')
    return plan
  })
}

/**
 * The plan that undoes the last move. Nothing is copied: the volume returns to the original on the old node. `isTried` means that
 * a task has been given the data on the new node since.
 */
export function returnPlan(view: StoreView, id: string, name: string): TransferPlan {
  const [copy] = [...view.dataCopies()]
    .filter(({ kind, names, isDropped }) => kind === 'source' && !isDropped && names.includes(name))
    .sort((a, b) => b.atMs - a.atMs)
  const [to, from] = [view.node(copy?.node ?? ''), volumeOwnerOf(view, name)]
  if (copy === undefined || to === undefined || from === undefined)
    throw transferError(`no move has kept a source of the ${describeData(name)}; move it with --to`)
  const blocker = absenceOf(to)
  if (blocker !== undefined) throw transferError(`the ${describeData(name)} cannot go back: ${blocker}`)
  const parts = copy.sources.map((source) => ({ source }))
  const lacks = `the ${describeData(name)} returns to its state before the move: later writes stay on ${from.nodeName}, and are not copied back`
  const warning = `${lacks}; to use them again, stop its services and run \`${bindCommand(name, from.nodeName)}\``
  return {
    ...(copy.isTried && { warnings: [warning] }),
    id,
    kind: 'return',
    names: copy.names,
    parts,
    from: { node: from.node, nodeName: from.nodeName },
    to: refOf(to),
    spare: copy.id,
  }
}

export async function planOnFirstUsableNode(
  name: string,
  nodes: readonly Node[],
  plan: (node: Node) => Promise<TransferPlan>,
): Promise<TransferPlan> {
  let first: unknown
  for (const node of nodes.slice(0, 5)) {
    try {
      return await plan(node)
    } catch (error) {
      first ??= error
    }
  }
  throw first ?? transferError(`no other node can take the ${describeData(name)}`)
}

/**
 * Rejects a target that is unavailable, cannot run the data's tasks, or already has data in one of the locations. An "occupant"
 * is a running transfer (which has a `phase`) or a retained copy in such a location.
 */
export async function checkTarget({ store, engines }: TransferDeps, plan: TransferPlan, target: Node) {
  const view = store.view()
  const { names, parts, kind, spare } = plan
  const [name = ''] = names
  const blocker = absenceOf(target) ?? unsuitabilityOf(view, names, target, plan.stack)
  if (blocker !== undefined) throw transferError(`the ${describeData(name)} cannot go to ${target.name}: ${blocker}`)
  for (const { source } of parts) {
    const occupant = occupantOf(view, target.id, source)
    if (
      occupant === undefined ||
      'phase' in occupant ||
      namespaceOfData(view, occupant.names[0] ?? '') !== namespaceOfData(view, name)
    )
      continue
    const back = occupant.kind === 'source' ? `go back to it with \`skein volume move ${shellName(name)} --back\`, or ` : ''
    const newer = kind === 'restore' ? retainedCopyMessage(view, name, occupant) : ''
    const hint = occupant.isDropped
      ? 'it is being deleted, so try again in a moment'
      : `${newer}${back}delete it with \`skein volume snapshot rm ${occupant.id}\``
    throw volumeExistsError(source, target.name, hint)
  }
  if (kind === 'move' || spare !== undefined) checkPlan(view, plan)
  const places = parts.filter(({ overwrites }) => !overwrites).map(({ source }) => ({ source }))
  const inspections = await engines.call(target.id, 'lookAtData', { places }, inspectTimeoutMs)
  const full = places.find((_location, index) => inspections[index]?.state !== 'missing' && inspections[index]?.state !== 'empty')
  if (full !== undefined) throw volumeExistsError(full.source, target.name)
  return inspections
}

/** The data that a move has left behind may be better than the state that a restore brings. */
function retainedCopyMessage(view: StoreView, name: string, { kind, atMs, nodeName }: DataCopy): string {
  if (kind !== 'source' && kind !== 'replaced') return ''
  const [newest] = restorePointsOf(view, name)
  const order =
    newest &&
    `, and is ${newest.takenAt.getTime() < atMs ? 'newer' : 'older'} than the last ${newest.kind}, of ${newest.takenAt.toISOString()}`
  const use = kind === 'replaced' ? `use it with \`${bindCommand(name, nodeName)}\`, or ` : ''
  return `that copy was kept at ${new Date(atMs).toISOString()}${order ?? ''}; ${use}`
}

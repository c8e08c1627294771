/**
 * Plans a restore on the leader: which volumes of a snapshot or upload (`copy`) it writes, and on which node. It rejects a
 * restore that would overwrite intact data without `force`. It queries the engines, and changes nothing.
 */

import { refOf } from '../../../control/orchestrator/volumes/plan-copies.js'
import { absenceOf, followersOf, targetsFor } from '../../../control/orchestrator/volumes/targets.js'
import { isSlotVolume } from '../../../model/data/slot-volume.js'
import { type DataCopy, isWithin, type TransferPart, type TransferPlan } from '../../../model/data/transfer.js'
import { describeData, isPath, sourceOf } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { withServiceValues } from '../../../model/tasks/task-templates.js'
import { rejectBusy } from '../../../protocol/store/resources/transfer/ends.js'
import { volumeExistsError } from '../../../protocol/store/resources/transfer/ops.js'
import { closureOf, groupOf, nodeOfCopy } from '../../../protocol/store/resources/transfer/queries.js'
import { boundVolumesOfTask, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { slotLabelsOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import {
  checkTarget,
  dataIntegrityProblem,
  inspectTimeoutMs,
  planOnFirstUsableNode,
  sameNamespace,
  type TransferDeps,
  transferError,
} from './begin.js'
import { withSafeguards } from './safeguards.js'

interface RestoreRequest {
  /** The volume that the operator has named. */
  readonly name: string
  readonly to: Node | undefined
  readonly force: boolean
  readonly all?: boolean | undefined
  /** The engine's name of the retired volume that is restored. */
  readonly origin?: string | undefined
}

/** One volume or directory of the snapshot, and the state of the data that it would replace. */
interface Candidate {
  readonly source: string
  readonly index: number
  readonly names: readonly string[]
  /** Undefined if the data's node is down or gone. */
  readonly owner: Node | undefined
  /** What an earlier restore has half overwritten counts as `missing`. */
  readonly state: 'missing' | 'empty' | 'data'
  /** No task may start on what is there. */
  readonly isLost: boolean
}

/** @param copy An upload that does not exist yet has no id and no node. */
export async function restorePlan(
  deps: TransferDeps,
  id: string,
  copy: Pick<DataCopy, 'names' | 'sources'> & Partial<DataCopy>,
  request: RestoreRequest,
): Promise<TransferPlan> {
  const view = deps.store.view()
  const { name, to } = request
  const sourceNode = copy.id === undefined ? undefined : sourceNodeOf(view, copy as DataCopy)
  // The names of the snapshot's volumes, and of the recorded directories on the same node whose paths overlap them.
  const bindings = closureOf(view, copy.names, volumeOwnerOf(view, name)?.node ?? '')
  rejectBusy(view, [name])
  const candidates = await Promise.all(copy.sources.map((source, index) => examine(deps, bindings, source, index)))
  const chosen = choose(candidates, request)
  const names = sameNamespace(view, name, chosen.flatMap((each) => each.names).sort())
  rejectBusy(view, names)
  const owner = liveOwnerOf(view, name)
  return await planOnFirstUsableNode(name, to ? [to] : targetsOf(view, names, owner, sourceNode), async (target) => {
    // A restore on another node must not separate the data from other volumes that the same tasks need.
    const left =
      owner && owner.id !== target.id ? groupOf(view, names, owner.id).find((each) => !names.includes(each)) : undefined
    if (left !== undefined) {
      const hint = `restore there${copy.names.includes(left) ? ', or restore both with --all' : ''}`
      throw transferError(`the tasks also need the ${describeData(left)}, which is on ${owner?.name}; ${hint}`)
    }
    const parts = chosen.map(
      ({ source, index, owner, names: [own = ''] }, at): TransferPart => ({
        source,
        labels: isSlotVolume(own) ? slotLabelsOf(view, own) : labelsOf(view, source),
        overwrites: owner?.id === target.id,
        ...(index !== at && { index }),
        ...(request.origin && { origin: request.origin }),
      }),
    )
    const ends = { from: refOf(sourceNode ?? target), to: refOf(target) }
    const plan: TransferPlan = { id, kind: 'restore', names, parts, ...ends, ...(copy.id && { spare: copy.id }) }
    await checkTarget(deps, plan, target)
    const present = chosen.flatMap(({ source, owner, state }) => (owner?.id === target.id && state !== 'missing' ? source : []))
    // If there is space, stage the snapshot on the target first, and take an undo snapshot of the data that is overwritten.
    return sourceNode === undefined ? plan : await withSafeguards(deps, plan, present)
  })
}

function sourceNodeOf(view: StoreView, copy: DataCopy): Node {
  const sourceNode = nodeOfCopy(view, copy)
  const absence = sourceNode === undefined ? `${copy.nodeName} is gone` : absenceOf(sourceNode)
  if (sourceNode !== undefined && absence === undefined) return sourceNode
  throw transferError(`the snapshot ${copy.id} cannot be read: ${absence}`)
}

function liveOwnerOf(view: StoreView, name: string): Node | undefined {
  const node = view.node(volumeOwnerOf(view, name)?.node ?? '')
  return node?.state === 'down' ? undefined : node
}

async function examine(deps: TransferDeps, bindings: readonly string[], source: string, index: number): Promise<Candidate> {
  const view = deps.store.view()
  const names = bindings.filter((name) => isWithin(sourceOf(name), source))
  const [owner] = names.flatMap((name) => liveOwnerOf(view, name) ?? [])
  const part = { source, index, names, owner }
  if (owner === undefined || names.some((name) => view.volume(name)?.awaits === 'restore'))
    return { ...part, state: 'missing', isLost: true }
  try {
    const [inspection] = await deps.engines.call(owner.id, 'lookAtData', { places: [{ source }] }, inspectTimeoutMs)
    const state = inspection?.state ?? 'data'
    return {
      ...part,
      state,
      isLost: state === 'missing' || (await dataIntegrityProblem(deps, names, owner.id, false)) !== undefined,
    }
  } catch {
    // The data of an engine that does not respond counts as intact. With --force it can still be restored on another node.
    return { ...part, state: 'data', isLost: false }
  }
}

/** The named part and the lost parts, or with `all` every part. */
function choose(candidates: readonly Candidate[], { name, force, all }: RestoreRequest): readonly Candidate[] {
  const named = candidates.find(({ names }) => names.includes(name))
  if (named === undefined)
    throw transferError(`the snapshot has no data of the ${describeData(name)}; choose another with --copy`)
  const chosen = candidates.filter(({ source, isLost }) => all || isLost || source === sourceOf(name))
  if (!chosen.includes(named))
    throw transferError(
      `the ${describeData(name)} is inside ${named.source}, which is restored as a whole; name that, or add --all`,
    )
  const intact = force ? undefined : chosen.find(({ state }) => state === 'data')
  if (intact !== undefined) throw volumeExistsError(intact.source, intact.owner?.name ?? '', 'replace its data with --force')
  return chosen
}

/**
 * The candidate nodes. The data stays on its node if it can. Lost data goes to the node with the same tasks' other volumes, or
 * else preferably to the snapshot's node.
 */
function targetsOf(
  view: StoreView,
  names: readonly string[],
  owner: Node | undefined,
  sourceNode: Node | undefined,
): readonly Node[] {
  const able = targetsFor(view, names, undefined)
  if (able.length === 0) return [...view.nodes()]
  const among = (node: Node | undefined): readonly Node[] => able.filter(({ id }) => id === node?.id)
  const siblings = followersOf(view, names).flatMap((slot) => boundVolumesOfTask(view, slot))
  const [fixed] = [owner, ...siblings.map((name) => liveOwnerOf(view, name))].flatMap(among)
  return fixed === undefined ? [...among(sourceNode), ...able] : [fixed]
}

/** The labels that a task would have given the volume. */
export function labelsOf(view: StoreView, source: string): Readonly<Record<string, string>> {
  const [slot] = isPath(source) ? [] : followersOf(view, [source])
  const spec = slot && view.spec(slot.service, slot.specVersion)
  const mount = spec && withServiceValues(spec).mounts?.find((each) => each.type === 'volume' && each.source === source)
  const labels = mount?.type === 'volume' ? mount.labels : undefined
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([key]) => !key.startsWith('skein.')))
}

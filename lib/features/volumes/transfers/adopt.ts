/**
 * When a spec names a volume that already exists in a node's Docker engine, the cluster "adopts" it: it records that node, so
 * that the tasks are scheduled where the data is. A "copy" here is one of several volumes of the same name on different nodes.
 */

import { SkeinError } from '../../../base/errors.js'
import { type EngineResponse, lookUpMs, type NodeEngines } from '../../../control/manager/engines/engines.js'
import { boundVolumesOf, volumesOf } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../../../model/spec/service.js'
import type { Op } from '../../../protocol/store/command.js'
import { rejectTooManyVolumes } from '../../../protocol/store/resources/namespace/admit.js'
import { scopedIn } from '../../../protocol/store/resources/namespace/queries.js'
import { placedWithStack } from '../../../protocol/store/resources/stack/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { severalCopies } from './data-decision.js'

export interface PlannedSpec {
  /** The service's id, or an empty text for a service that does not exist yet. */
  readonly service: string
  readonly spec: ResolvedServiceSpec
}

/** The spec's secrets, configs and networks need not exist yet. */
export function plannedIn(view: StoreView, namespace: string, service: string, inputSpec: ServiceSpec): PlannedSpec {
  const { resolved } = resolveServiceSpec(inputSpec)
  return { service, spec: placedWithStack(view, { ...resolved, task: { ...resolved.task, ...scopedIn(view, namespace) } }) }
}

export type AdoptOp = Extract<Op, { op: 'volume.adopt' }>

/**
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if several engines have a volume, and no constraint chooses between them;
 * ERR_SKEIN_OVER_QUOTA
 */
export async function adoptVolumes(
  view: StoreView,
  engines: NodeEngines,
  planned: readonly PlannedSpec[],
): Promise<readonly AdoptOp[]> {
  const namespace = planned[0]?.spec.task.namespace
  if (namespace !== undefined)
    rejectTooManyVolumes(
      view,
      namespace,
      planned.map(({ service, spec }) => ({ id: service, resolved: spec })),
    )
  // Ask the engines only if the first or last replica (slot) of a service has a volume without a record.
  const open = planned.filter(({ service, spec }) =>
    [1, Math.max(1, spec.mode.replicas)].some((slot) => boundVolumesOf(spec, service, slot).some((name) => !view.volume(name))),
  )
  if (open.length === 0) return []
  return chooseCopies(view, open, await engines.callAll(engines.nodes(), 'listVolumes', {}, lookUpMs))
}

/** Pure. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function chooseCopies(
  view: StoreView,
  planned: readonly PlannedSpec[],
  responses: readonly EngineResponse<'listVolumes'>[],
): readonly AdoptOp[] {
  const copies = new Map<string, { readonly node: Node; readonly isOnNodeDisk: boolean; readonly identity: string }[]>()
  for (const { node, response } of responses) {
    for (const { name, isOnNodeDisk, identity = node.id } of response)
      if (view.volume(name) === undefined) copies.set(name, [...(copies.get(name) ?? []), { node, isOnNodeDisk, identity }])
  }
  return [...copies].flatMap(([name, all]): AdoptOp[] => {
    // The numbers in a name are the slots that it could belong to. This also finds the volumes of slots that scaling adds later.
    const slots = [1, ...(name.match(/\d+/g) ?? []).map(Number)]
    const users = planned.flatMap(({ service, spec }) =>
      slots.filter((slot) => boundVolumesOf(spec, service, slot).includes(name)).map((slot) => ({ spec, slot })),
    )
    if (users.length === 0) return []
    const allowed = all.filter(({ node }) => users.every(({ spec }) => meetsConstraints(node, spec.placement.constraints)))
    const candidates = allowed.length > 0 ? allowed : all
    const [first] = candidates
    // Network storage is adopted without a node.
    if (first === undefined || candidates.every(({ isOnNodeDisk }) => !isOnNodeDisk)) return [{ op: 'volume.adopt', name }]
    if (candidates.every(({ identity }) => identity === first.identity) || isPerNode(view, planned, name))
      return [{ op: 'volume.adopt', name, node: first.node.id }]
    // The slot's first task will ask again.
    if (users.every(({ spec, slot }) => slot > Math.max(1, spec.mode.replicas))) return []
    const names = candidates.map(({ node }) => ({ nodeName: node.name }))
    const isShared = planned.some(
      ({ service, spec }) => spec.mode.replicas > 1 && [1, 2].every((slot) => boundVolumesOf(spec, service, slot).includes(name)),
    )
    const message = `${severalCopies(name, names, isShared)}, or with a placement constraint`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is on several nodes', reason: 'transfer-refused' })
  })
}

/** A global service has the volume on every node, and no copy is more right than another. */
function isPerNode(view: StoreView, planned: readonly PlannedSpec[], name: string): boolean {
  return [...view.services()].some(({ id, specVersion }) => {
    const spec = planned.find(({ service }) => service === id)?.spec ?? view.spec(id, specVersion)
    return spec?.mode.isGlobal === true && volumesOf(spec, id, 1).includes(name)
  })
}

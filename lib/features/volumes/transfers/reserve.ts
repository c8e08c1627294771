/**
 * Reserves one node for volumes that several services of a stack share. The services are created one by one, so the scheduler
 * would otherwise place the first without regard to the constraints and resources of the others.
 */

import { dataOf, isPath, keyOf } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { addResources, noResources, resourcesFit } from '../../../model/spec/resources.js'
import type { Op } from '../../../protocol/store/command.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { bindingsOfPath, couldRun, tiedTo } from '../../../scheduler/index.js'
import type { AdoptOp, PlannedSpec } from './adopt.js'

/**
 * Returns the operations that record ("bind") a node for the shared volumes of each service's first replica. The scheduler binds
 * those of further replicas.
 * @param planned The specs, each with its service's id, which is empty for a new service.
 * @param adopted The operations that record the nodes of volumes that already exist.
 */
export function reserveOps(view: StoreView, planned: readonly PlannedSpec[], adopted: readonly AdoptOp[]): readonly Op[] {
  const members = planned.map(({ service, spec }) => {
    // Skip names that contain the id of a new service, which is not known yet. They are the names that change with a different
    // id.
    const known = new Set(dataOf(spec, `${service}x`, 1).map(({ name }) => name))
    const data = dataOf(spec, service, 1).filter(({ name }) => service !== '' || known.has(name))
    return { spec, data, keys: data.map(({ name }) => keyOf(name)) }
  })
  const sets = members.map(({ keys }) => keys)
  const ops: Op[] = []
  const added = new Map<string, number>()
  const left = new Set(members)
  for (const member of left) {
    // Group the services that share data with this one, directly or through others. Equal keys mean the same data.
    const tied = tiedTo(member.keys, sets)
    const group = members.filter(({ keys }) => keys.some((key) => tied.has(key)))
    for (const each of group) left.delete(each)
    if (group.length < 2) continue
    const data = group.flatMap((each) => each.data)
    const owners = data.flatMap(({ name }) => [
      ...(isPath(name) ? bindingsOfPath(view, name) : [name]).flatMap((each) => volumeOwnerOf(view, each)?.node ?? []),
      ...adopted.flatMap((op) => (op.name === name && op.node) || []),
    ])
    const need = group.map(({ spec }) => spec.task.reserve).reduce(addResources, noResources)
    const load = ({ id }: Node): number =>
      [...view.sharesOfNode(id)].reduce((sum, each) => sum + each.holding, added.get(id) ?? 0)
    // Choose the least loaded node that can run the whole group. If some of the data already has a node, only that node
    // qualifies, whatever its free resources.
    const [node] = [...view.nodes()]
      .filter((each) => owners.every((owner) => owner === each.id) && group.every(({ spec }) => couldRun(view, each, spec)))
      .filter(
        (each) =>
          owners.length > 0 ||
          resourcesFit(addResources(reservedOn(view, each), need), each.description?.resources ?? noResources),
      )
      .sort((a, b) => load(a) - load(b))
    // The scheduler explains why the services cannot be together.
    if (node === undefined) continue
    added.set(node.id, (added.get(node.id) ?? 0) + group.length)
    for (const name of new Set(data.filter(({ binds }) => binds).map((each) => each.name))) {
      if (view.volume(name) === undefined && !adopted.some((op) => op.name === name))
        ops.push({ op: 'volume.bind', name, node: node.id, hasData: false })
    }
  }
  return ops
}

function reservedOn(view: StoreView, { id }: Node): typeof noResources {
  let reserved = noResources
  for (const { service, specVersion, holding } of view.sharesOfNode(id)) {
    const { cpuNanos, memoryBytes } = view.spec(service, specVersion)?.task.reserve ?? noResources
    reserved = addResources(reserved, { cpuNanos: cpuNanos * holding, memoryBytes: memoryBytes * holding })
  }
  return reserved
}

/**
 * Finds volumes and snapshots that belong to an earlier namespace: one whose id no longer exists, even if its name does.
 * `skein namespace create --adopt` gives that data back.
 */

import { SkeinError } from '../../../base/errors.js'
import type { EngineResponse } from '../../../control/manager/engines/engines.js'
import { isFilesVolume } from '../../../model/data/files.js'
import { ownerOfData, unscopedData } from '../../../model/data/volume.js'
import type { EarlierData } from '../../../protocol/contract/namespaces.js'
import type { Op } from '../../../protocol/store/command.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** Data on a node, under its full name. */
interface DataOnNode {
  readonly name: string
  readonly nodeName: string
}

/** The measured volumes and the snapshots in the store. */
function recordedData(view: StoreView): readonly DataOnNode[] {
  return [
    ...[...view.disks()].flatMap(({ node, sizes }) =>
      sizes.map(({ name }) => ({ name, nodeName: view.node(node)?.name ?? node })),
    ),
    ...[...view.dataCopies()].flatMap(({ names, nodeName, isDropped }) =>
      isDropped ? [] : names.map((name) => ({ name, nodeName })),
    ),
  ]
}

/** By the namespace's name, the data that no present namespace owns. */
export function earlierData(
  view: StoreView,
  responses: readonly EngineResponse<'listVolumes'>[] = [],
): ReadonlyMap<string, readonly EarlierData[]> {
  const listed = responses.flatMap(({ node, response }) => response.map(({ name }) => ({ name, nodeName: node.name })))
  const found = new Map<string, readonly EarlierData[]>()
  for (const { name, nodeName } of [...listed, ...recordedData(view)]) {
    // A volume's full name includes the name and id of its namespace.
    const { namespace, namespaceId: id } = ownerOfData(name)
    if (namespace === undefined || id === undefined || view.namespace(namespace)?.id === id) continue
    const all = found.get(namespace) ?? []
    const was = all.find((each) => each.id === id)
    const [volumes, nodeNames] = [including(was?.volumes ?? [], unscopedData(name)), including(was?.nodeNames ?? [], nodeName)]
    found.set(namespace, [...all.filter((each) => each !== was), { id, volumes, nodeNames }])
  }
  return found
}

function including(items: readonly string[], item: string): readonly string[] {
  return items.includes(item) ? items : [...items, item].sort()
}

/**
 * Records the node of each volume of the earlier namespace that only one engine has. For the others, a deploy asks the user to
 * choose.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION
 */
export function adoptOps(
  view: StoreView,
  responses: readonly EngineResponse<'listVolumes'>[],
  namespace: string,
  id: string,
): readonly Op[] {
  const ids =
    earlierData(view, responses)
      .get(namespace)
      ?.map((each) => each.id) ?? []
  if (!ids.includes(id)) {
    const hint = ids.length > 0 ? `choose one of ${ids.join(', ')}` : 'let its nodes join first'
    const message = `namespace ${namespace}: no node that responds has data of an earlier one with the id ${id}; ${hint}`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'namespace', ref: id })
  }
  const own = responses.flatMap(({ node, response }) =>
    response.flatMap(({ name, isOnNodeDisk }) =>
      ownerOfData(name).namespaceId === id && isOnNodeDisk && !isFilesVolume(name) ? { name, node: node.id } : [],
    ),
  )
  return own
    .filter((one) => !own.some((other) => other !== one && other.name === one.name))
    .map((one) => ({ op: 'volume.adopt', ...one }))
}

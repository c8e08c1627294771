/**
 * Sums the volume sizes that were measured on each node, by volume or by namespace. A binding records which node has a volume's
 * data; an unbound volume may exist on several nodes.
 */

import { supports } from '../../../../model/capabilities.js'
import { isWithin } from '../../../../model/data/transfer.js'
import { isPath, sourceOf } from '../../../../model/data/volume.js'
import type { DataSize } from '../../../../model/nodes/disk.js'
import type { StoreView } from '../../view.js'
import { namespaceOfData, volumeOwnerOf } from '../volume/queries.js'

export interface NodeSizes {
  readonly node: string
  readonly sizes: readonly DataSize[]
}

/** Whether the cluster's feature level supports recording disk usage. */
export function knowsDisks(view: StoreView): boolean {
  return supports(view.cluster, 'disks')
}

/** The id of this cluster, and the ids of the clusters that it was restored from. */
export function lineageOf({ cluster }: StoreView): readonly string[] {
  return cluster === undefined ? [] : [cluster.id, ...(cluster.restoredFrom ?? [])]
}

/** The size of each binding, and of each unbound volume on all nodes together. */
export function sizesByName(view: StoreView): ReadonlyMap<string, number> {
  const all = new Map<string, number>()
  for (const { node, sizes } of view.disks())
    for (const { name, sizeBytes } of sizes) if (isCounted(view, node, name)) all.set(name, (all.get(name) ?? 0) + sizeBytes)
  return all
}

/** Data that several bindings share counts once: that of the same volume or path (`source`), and a directory inside another. */
export function volumeBytesIn(view: StoreView, namespace: string, disks: Iterable<NodeSizes> = view.disks()): number {
  let total = 0
  for (const { node, sizes } of disks) {
    const own = sizes.filter(({ name }) => namespaceOfData(view, name) === namespace && isCounted(view, node, name))
    const bySource = new Map(own.map(({ name, sizeBytes }) => [sourceOf(name), sizeBytes]))
    const paths = [...bySource.keys()].filter(isPath)
    for (const [source, sizeBytes] of bySource)
      if (!paths.some((path) => path !== source && isWithin(source, path))) total += sizeBytes
  }
  return total
}

/** Leaves out what a move has left behind, and unbound data on a lost node, which nobody can delete. */
function isCounted(view: StoreView, node: string, name: string): boolean {
  const owner = volumeOwnerOf(view, name)
  return owner === undefined ? (view.node(node)?.state ?? 'down') !== 'down' : owner.node === node
}

/**
 * A manager without a data directory keeps its state in memory, so a cluster of such managers loses its state when they all stop.
 */

import type { Node } from './node.js'

/** A manager with this label, set to `true`, keeps its state in memory on purpose. */
export const inMemoryLabel = 'skein.in-memory'

export function acceptsMemory({ labels }: Pick<Node, 'labels'>): boolean {
  return labels[inMemoryLabel] === 'true'
}

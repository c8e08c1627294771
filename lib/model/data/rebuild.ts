/** A cluster that was founded from an off-site run, and the bindings whose data has yet to return. */

import { lostEnding } from '../legacy-text/markers.js'
import type { Node } from '../nodes/node.js'
import type { VolumeBinding } from './volume.js'

/** A part of the cluster's record. A backup leaves it out. */
export interface RebuildRecord {
  /** The name of the run. */
  readonly run: string
  /** What nodes get that join under an old name. Placeholder records would be listed as down for as long as none does. */
  readonly nodes: readonly Pick<Node, 'name' | 'labels' | 'availability'>[]
  /** Present during a rehearsal: the ids of the services that may run. */
  readonly started?: readonly string[]
}

/** A binding whose data lay on this node, and is now only in a backup. The import that brings the data replaces it. */
export function lostBinding(name: string, oldNode: string): VolumeBinding {
  const nodeName = oldNode.endsWith(lostEnding) ? oldNode : oldNode + lostEnding
  return { name, node: nodeName, nodeName, hasData: true }
}

export function isLost(binding: VolumeBinding | undefined): boolean {
  return binding?.nodeName.endsWith(lostEnding) === true
}

export function oldNodeOf({ nodeName }: VolumeBinding): string {
  return nodeName.slice(0, -lostEnding.length)
}

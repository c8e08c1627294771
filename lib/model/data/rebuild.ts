/**
 * Records for disaster recovery, in which a new cluster is bootstrapped from an off-site backup. A binding records which node has
 * a volume's data. Until that data has been restored, the binding is marked as lost by the suffix `lostEnding` on its node name.
 */

import { lostEnding } from '../legacy-text/markers.js'
import type { Node } from '../nodes/node.js'
import type { VolumeBinding } from './volume.js'

/** A part of the cluster's record. A backup leaves it out. */
export interface RebuildRecord {
  /** The name of the backup. */
  readonly run: string
  /**
   * The labels and availability for nodes that rejoin under their old names. Placeholder node records would instead be listed as
   * down until then.
   */
  readonly nodes: readonly Pick<Node, 'name' | 'labels' | 'availability'>[]
  /** Present during a test restore: the ids of the services that may run. */
  readonly started?: readonly string[]
}

/** Creates the binding for data that was on `oldNode` and now exists only in a backup. Importing the data replaces the binding. */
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

/**
 * Finds the host paths and volumes that would stay behind if a stack in Compose mode, which runs on a single node, moved to
 * another node. Services with a placement of their own do not move with it; `stackConstraintOf` is undefined for them.
 */

import { posix } from 'node:path'
import { type PlaceKind, storageLocationsOf } from '../../../model/data/storage-locations.js'
import { isWithin } from '../../../model/data/transfer.js'
import { sourceOf } from '../../../model/data/volume.js'
import { type StackNode, stackConstraintOf } from '../../../model/stacks/stack-node.js'
import { bindingsMovingWithStack } from '../../../protocol/store/resources/stack/data.js'
import { membersOf } from '../../../protocol/store/resources/stack/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { fatesOf } from '../fates.js'
import type { TransferDeps } from '../transfers/begin.js'

/** The bind mounts of host paths that are not inside a directory that the move copies. */
export function hostPathsOf(view: StoreView, stack: StackNode) {
  const moved = bindingsMovingWithStack(view, stack).map(sourceOf)
  return membersOf(view, stack).flatMap(({ id, specVersion }) => {
    const spec = view.spec(id, specVersion)
    if (spec === undefined || stackConstraintOf(spec) === undefined) return []
    return storageLocationsOf(spec).flatMap(({ kind, mount }) => {
      if ((kind !== 'host' && kind !== 'read-only-host') || mount?.type !== 'bind') return []
      const source = posix.resolve(mount.source)
      return moved.some((each) => isWithin(source, each)) ? [] : { service: spec.name, source, isWritten: kind === 'host' }
    })
  })
}

/**
 * Describes the volumes that cannot move because the cluster has no record of them, such as an image's VOLUME on a node that runs
 * an older version.
 */
export async function unmovedVolumesOf(deps: TransferDeps, stack: StackNode, node: string): Promise<readonly string[]> {
  const followers = membersOf(deps.store.view(), stack).filter(({ spec }) => stackConstraintOf(spec) !== undefined)
  const isVolume = (kind: PlaceKind): boolean => kind === 'image' || kind === 'compose-anonymous' || kind === 'per-node'
  // A "fate" says what the move would do to the data of one mount.
  const fates = await fatesOf(deps, followers, 'move', node)
  return fates.flatMap(({ kind, fate, text }) => (isVolume(kind) && fate !== 'moved' ? text : []))
}

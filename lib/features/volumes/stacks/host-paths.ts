/** The paths of a node that a stack's move does not copy. Pure. */

import { posix } from 'node:path'
import { placesOf } from '../../../model/data/places.js'
import { isWithin } from '../../../model/data/transfer.js'
import { sourceOf } from '../../../model/data/volume.js'
import { type StackNode, stackConstraintOf } from '../../../model/stacks/stack-node.js'
import { movingWith } from '../../../protocol/store/nouns/stack/data.js'
import { membersOf } from '../../../protocol/store/nouns/stack/queries.js'
import type { View } from '../../../protocol/store/view.js'

export function hostPathsOf(view: View, stack: StackNode) {
  const moved = movingWith(view, stack).map(sourceOf)
  return membersOf(view, stack).flatMap(({ id, specVersion }) => {
    const spec = view.spec(id, specVersion)
    if (spec === undefined || stackConstraintOf(spec) === undefined) return []
    return placesOf(spec).flatMap(({ kind, mount }) => {
      if ((kind !== 'host' && kind !== 'read-only-host') || mount?.type !== 'bind') return []
      const source = posix.resolve(mount.source)
      return moved.some((each) => isWithin(source, each)) ? [] : { service: spec.name, source, isWritten: kind === 'host' }
    })
  })
}

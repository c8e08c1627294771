/** The paths of a node that a stack's move does not copy. Pure. */

import { isWithin } from '../../../model/data/transfer.js'
import { sourceOf } from '../../../model/data/volume.js'
import { type StackNode, stackConstraintOf } from '../../../model/stacks/stack-node.js'
import { movingWith } from '../../../protocol/store/nouns/stack/data.js'
import { membersOf, projectPathsOf } from '../../../protocol/store/nouns/stack/queries.js'
import type { View } from '../../../protocol/store/view.js'

export function hostPathsOf(view: View, stack: StackNode) {
  const moved = movingWith(view, stack).map(sourceOf)
  const copied = projectPathsOf(view, stack).map(({ path }) => path)
  return membersOf(view, stack).flatMap(({ spec }) =>
    (stackConstraintOf(spec) === undefined ? [] : (spec.task.mounts ?? [])).flatMap((mount) => {
      if (mount.type !== 'bind' || mount.shared) return []
      const { source, readOnly } = mount
      if (/^\/(?:dev|proc|sys|lib\/modules|etc\/(?:localtime|timezone))(?:\/|$)|\.sock$/.test(source)) return []
      if ([...moved, ...(readOnly ? copied : [])].some((each) => isWithin(source, each))) return []
      return mount.createSource && !readOnly ? [] : { service: spec.name, source, isWritten: !readOnly }
    }),
  )
}

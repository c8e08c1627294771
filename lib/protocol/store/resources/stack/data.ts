/**
 * Finds the data that has to move with a stack in Compose mode, which runs the stack's services on one node. A binding is the
 * record of which node has a volume's or directory's data; the functions return binding names. Pure.
 */

import type { Transfer } from '../../../../model/data/transfer.js'
import { type StackNode, type StackRef, stackConstraintOf } from '../../../../model/stacks/stack-node.js'
import type { StoreView } from '../../view.js'
import { groupOf, slotsWithData } from '../transfer/queries.js'
import { boundVolumesOfTask, volumeOwnerOf } from '../volume/queries.js'
import { movableVolumesOfTask } from '../volume/slot-queries.js'
import { membersOf, stackNodeOf } from './queries.js'

/** The bindings of the services that run on the stack's node, wherever their data is. */
export function bindingsOfStack(view: StoreView, of: StackRef): readonly string[] {
  // Leave out the services to which the Compose file gives their own placement.
  const ids = new Set(membersOf(view, of).flatMap(({ id, spec }) => (stackConstraintOf(spec) === undefined ? [] : id)))
  // For each slot (replica): the data that its spec mounts, and the volumes that skein created for it, such as an image's VOLUME.
  const names = slotsWithData(view)
    .filter(({ service }) => ids.has(service))
    .flatMap((slot) => [...boundVolumesOfTask(view, slot), ...movableVolumesOfTask(view, slot).map(({ name }) => name)])
  return [...new Set(names)].filter((name) => volumeOwnerOf(view, name) !== undefined).sort()
}

/** The bindings that have to leave the stack's node with the stack. */
export function bindingsMovingWithStack(view: StoreView, stack: StackNode): readonly string[] {
  const node = view.nodeByName(stack.node)?.id
  if (node === undefined) return []
  const here = bindingsOfStack(view, stack).filter((name) => volumeOwnerOf(view, name)?.node === node)
  // Add the bindings that cannot be separated from these, because their paths overlap or one task uses both.
  return groupOf(view, here, node)
}

/** A binding that the stack has gained since its move began, and that the move would leave behind. */
export function leftBehindWithStack(view: StoreView, { stack, names }: Transfer): string | undefined {
  const record = stack && stackNodeOf(view, stack)
  return record && bindingsMovingWithStack(view, record).find((name) => !names.includes(name))
}

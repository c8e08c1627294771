/** The managers that a manager contacts. Pure. */

import type { Node } from '../../../model/nodes/node.js'
import type { ManagerAddress } from '../../../protocol/contract/peers/session.js'

/**
 * A new manager replays the cluster's history, so its tables first name managers that are long gone. Until the tables include
 * its own record, the managers that it learned of when it joined count too.
 */
export function knownManagers(
  self: string,
  nodes: readonly Pick<Node, 'id' | 'role' | 'address'>[],
  atStart: readonly ManagerAddress[],
): readonly ManagerAddress[] {
  const recorded = nodes.flatMap(({ id, role, address }) => (role === 'manager' ? [{ node: id, address }] : []))
  if (recorded.length > 0 && nodes.some(({ id }) => id === self)) return recorded
  return [...atStart.filter(({ node }) => !recorded.some((each) => each.node === node)), ...recorded]
}

/**
 * True for a manager that is down and has lost its vote, in a cluster whose instances come and go. Each deploy onto empty disks
 * leaves such records behind, so nobody dials them or passes their addresses on. One that restarts dials the voters itself.
 * @param floor The minimum number of voters. Only such a cluster has one.
 */
export function isRetired(
  { state, raftId }: Pick<Node, 'state' | 'raftId'>,
  floor: number | undefined,
  learners: readonly number[],
): boolean {
  return state === 'down' && raftId !== undefined && floor !== undefined && learners.includes(raftId)
}

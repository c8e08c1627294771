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

/**
 * Tests `managersReplacedBy`, which finds the records that a joining manager replaces. An ephemeral manager has no data directory, so it
 * joins as a new node after a restart. In the table, `isLinked` means that the old manager is still connected.
 */
import t from 'tap'
import { managersReplacedBy } from '../../../../../lib/control/manager/members/replace-lost.js'
import type { Node } from '../../../../../lib/model/nodes/node.js'

t.test('a joining in-memory manager replaces a lost one with the same name', (t) => {
  const old = { id: 'old', name: 'm3', role: 'manager', address: 'h:1', isEphemeral: true } as Node
  const newcomer = { id: 'new', name: 'm3', role: 'manager', address: 'h:1', isEphemeral: true } as const
  const moved = { ...newcomer, address: 'h:2' }
  const rows: [
    what: string,
    newcomer: Parameters<typeof managersReplacedBy>[0],
    old: Node,
    isLinked: boolean,
    isLost: boolean,
  ][] = [
    ['at its address', newcomer, old, false, true],
    ['at its address, with another name', { ...newcomer, name: 'm3-2' }, old, false, false],
    ['the old manager is still connected', newcomer, old, true, false],
    ['it is the same node', { ...newcomer, id: 'old' }, old, false, false],
    ['at its address, and it may have a directory', newcomer, { ...old, isEphemeral: undefined }, false, false],
    ['another address, and it may have a directory', moved, { ...old, isEphemeral: undefined }, false, false],
    ['another address', moved, old, false, true],
    ['another address and name', { ...moved, name: 'm4' }, old, false, false],
    ['the newcomer is a worker', { ...newcomer, role: 'worker' }, old, false, false],
    ['the newcomer has a directory', { ...newcomer, isEphemeral: false }, old, false, false],
    ['the old node is a worker', newcomer, { ...old, role: 'worker' }, false, false],
  ]
  for (const [what, next, before, isLinked, isLost] of rows)
    t.strictSame(
      managersReplacedBy(next, [before], () => isLinked),
      isLost ? [before] : [],
      what,
    )
  t.end()
})

/**
 * Tests how the replicated store promotes, demotes and renames nodes. A role change takes two operations: `node.desire` records
 * the requested role in `becoming`, and `node.become` completes the change.
 */
import t from 'tap'
import type { CommandOutcome } from '../../../../lib/model/command.js'
import type { NodeRole } from '../../../../lib/model/nodes/node.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { someAccess } from './access.js'
import { command } from './commands.js'

const [m1, m2, w1] = ['node00000001', 'node00000002', 'node00000003']

/** A cluster with two managers, raft ids 1 and 2, and a worker. */
function bootstrappedCluster() {
  const tables = new Tables()
  let index = 0
  const apply = (...ops: Op[]): CommandOutcome => {
    index++
    return applyCommand(tables, command(`r${index}`, ops, index * 10), index).outcome
  }
  const settings = { heartbeatMs: 1000, graceFactor: 3, pauseToleranceMs: 30_000, taskHistory: 5 }
  apply({ op: 'cluster.found', id: 'c', access: someAccess, settings })
  const add = (id: string, role: NodeRole, raftId: number | undefined): void =>
    void apply({ op: 'node.create', id, name: id, role, availability: 'active', labels: {}, address: '', raftId })
  add(m1, 'manager', 1)
  add(m2, 'manager', 2)
  add(w1, 'worker', undefined)
  const desire = (id: string, role: NodeRole): CommandOutcome => apply({ op: 'node.desire', id, role })
  const become = (id: string, role: NodeRole, raftId: number): CommandOutcome => apply({ op: 'node.become', id, role, raftId })
  return { tables, apply, desire, become }
}
const rejected = { ok: false, code: 'ERR_SKEIN_PRECONDITION' }

t.test('a desired role is stored until it takes effect, and both steps update the cluster record', async (t) => {
  const { tables, desire, become } = bootstrappedCluster()
  const before = tables.cluster?.version ?? 0
  t.match(desire(w1, 'manager'), { ok: true })
  t.match(tables.node(w1), { role: 'worker', becoming: 'manager', raftId: undefined })
  const versionAfterRequest = tables.cluster?.version ?? 0
  t.ok(versionAfterRequest > before)
  t.match(become(w1, 'manager', 7), { ok: true })
  t.match(tables.node(w1), { role: 'manager', becoming: undefined, raftId: 7 })
  t.ok((tables.cluster?.version ?? 0) > versionAfterRequest)
})

t.test('a demoted manager’s raft id is never reused, and its manager certificates are marked invalid', async (t) => {
  const { tables, desire, become } = bootstrappedCluster()
  desire(m2, 'worker')
  t.match(become(m2, 'worker', 2), { ok: true })
  t.match(tables.node(m2), { role: 'worker', becoming: undefined, raftId: undefined })
  t.match(tables.cluster, { removedRaftIds: [2], demotedNodes: [m2], removedNodes: [] })
  desire(m2, 'manager')
  t.match(become(m2, 'manager', 2), rejected)
  t.match(become(m2, 'manager', 3), { ok: true })
  t.match(tables.cluster, { removedRaftIds: [2], demotedNodes: [] }, 'a manager again')
})

t.test('a withdrawn role change cannot be completed', async (t) => {
  const { tables, desire, become } = bootstrappedCluster()
  desire(m2, 'worker')
  desire(m2, 'manager')
  t.match(become(m2, 'worker', 2), rejected)
  t.match(tables.node(m2), { role: 'manager', becoming: undefined, raftId: 2 })
  desire(w1, 'manager')
  desire(w1, 'worker')
  t.match(become(w1, 'manager', 7), rejected)
  t.match(become(m1, 'worker', 1), rejected, 'a change that was never requested')
  desire(m2, 'worker')
  t.match(become(m2, 'worker', 9), rejected, 'the raft id is not the node’s current id')
})

t.test('the last manager cannot be demoted, even while a promotion is pending', async (t) => {
  const { tables, desire } = bootstrappedCluster()
  t.match(desire(m1, 'worker'), { ok: true })
  t.match(desire(m2, 'worker'), { ...rejected, message: /last manager/ })
  desire(w1, 'manager')
  t.match(desire(m2, 'worker'), rejected)
  t.match(tables.node(m2), { role: 'manager', becoming: undefined })
})

t.test('removal clears a node’s demotion, and recovery cancels the surviving manager’s demotion', async (t) => {
  const { tables, apply, desire, become } = bootstrappedCluster()
  desire(m2, 'worker')
  become(m2, 'worker', 2)
  apply({ op: 'node.remove', id: m2 })
  t.same(tables.cluster?.demotedNodes, [])
  t.match(desire(m2, 'manager'), { ok: false, code: 'ERR_SKEIN_NOT_FOUND' })
  const other = bootstrappedCluster()
  other.desire(m2, 'worker')
  t.match(other.apply({ op: 'cluster.recover', keep: m2 }), { ok: true })
  t.match(other.tables.node(m2), { role: 'manager', becoming: undefined })
})

t.test('node names are checked by index, and a released name is free again', (t) => {
  const { tables, apply } = bootstrappedCluster()
  tables.nodes = () => {
    throw new Error('all nodes were walked')
  }
  const rename = (id: string, name: string): CommandOutcome => apply({ op: 'node.update', id, name })
  t.match(rename(m1, 'first'), { ok: true })
  t.match(rename(w1, 'first'), { ok: false, code: 'ERR_SKEIN_ALREADY_EXISTS', detail: { kind: 'node', name: 'first' } })
  t.match(rename(w1, m1), { ok: false, code: 'ERR_SKEIN_ALREADY_EXISTS' }, 'an id is no name for others')
  t.match(rename(m1, 'second'), { ok: true })
  t.match(rename(w1, 'first'), { ok: true })
  t.equal(tables.nodeByName('first')?.id, w1)
  t.equal(tables.nodeByName('second')?.id, m1)
  t.equal(tables.nodeByName(w1), undefined)
  const swap = [
    { op: 'node.update', id: m1, name: 'between' },
    { op: 'node.update', id: w1, name: 'second' },
    { op: 'node.update', id: m2, name: 'second' },
  ] as const
  t.match(apply(...swap), { ok: false, code: 'ERR_SKEIN_ALREADY_EXISTS' }, 'all or nothing')
  t.equal(tables.nodeByName('first')?.id, w1, 'a rollback restores the name index')
  t.equal(tables.nodeByName('second')?.id, m1)
  t.end()
})

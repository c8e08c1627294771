/**
 * Tests `retireManager`, with which the leader requests a manager's demotion and waits until it has left Raft. The operation
 * `node.become` records that it has.
 */
import t from 'tap'
import { retireManager } from '../../../../../lib/control/manager/members/retire.js'
import { found, newestLevel, openHarness } from '../../../protocol/store/harness.js'

const node = { id: 'node00000002', name: 'm2' }

async function setUp() {
  const { store, clock, submit } = await openHarness()
  const blank = { role: 'manager', availability: 'active', labels: {}, address: 'a:1' } as const
  await submit(found, newestLevel)
  await submit({ op: 'node.create', id: 'node00000001', name: 'm1', raftId: 1, ...blank })
  await submit({ op: 'node.create', ...node, raftId: 2, ...blank })
  const leadership = new AbortController()
  return { store, clock, submit, leadership, retiring: { store, clock, term: () => leadership.signal } }
}

t.test('retire resolves once the manager has left Raft', async (t) => {
  const { store, submit, retiring } = await setUp()
  let isOver = false
  const over = retireManager(retiring, node, { deadlineMs: 1_000 }).then(() => {
    isOver = true
  })
  await new Promise((resolve) => setImmediate(resolve))
  t.match([isOver, store.view().node(node.id)?.becoming], [false, 'worker'])
  await submit({ op: 'node.become', id: node.id, role: 'worker', raftId: 2 })
  await over
  await retireManager(retiring, node, { deadlineMs: 1_000 }) // resolves at once for a worker
})

t.test('retire stops waiting at the deadline, on loss of leadership and on abort', async (t) => {
  const { clock, leadership, retiring } = await setUp()
  const late = retireManager(retiring, node, { deadlineMs: 1_000 })
  const caller = new AbortController()
  const left = retireManager(retiring, node, { deadlineMs: 5_000, signal: caller.signal })
  const deposed = retireManager(retiring, node, { deadlineMs: 5_000 })
  const all = [
    t.rejects(late, { code: 'ERR_SKEIN_PRECONDITION', message: /m2 is still a manager after 1000 ms/ }),
    t.rejects(left, { code: 'ERR_SKEIN_NOT_LEADER' }),
    t.rejects(deposed, { code: 'ERR_SKEIN_NOT_LEADER' }),
  ]
  clock.advance(1_000)
  caller.abort()
  await new Promise((resolve) => setImmediate(resolve))
  leadership.abort()
  await Promise.all(all)
  t.equal(clock.pending, 0)
})

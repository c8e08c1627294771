/**
 * Tests `NetworkAttachments`, a manager's index of which nodes have tasks on which networks. `submit` applies operations to a
 * real store, and `found` is the operation that bootstraps the cluster.
 */
import t from 'tap'
import { NetworkAttachments } from '../../../../lib/peer/discovery/network-attachments.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

const id = 'network0000a'

async function setUp() {
  const { store, submit } = await openHarness()
  const clock = { nowMs: 0 }
  const lately = { nowMs: () => clock.nowMs, forMs: 5_000 }
  const followed = new NetworkAttachments(lately)
  const changeFlags: boolean[] = []
  followed.reset(store.view())
  store.onChange((changes) => changeFlags.push(followed.follow(store.view(), changes)))
  await submit(found, newestLevel, ...node('n1'), ...node('n2'), { op: 'network.create', id, name: 'a', labels: {} })
  const spec = { name: 'web', task: { command: ['x'], networks: ['a', 'default'] } }
  await submit({ op: 'service.create', id: 'service00001', spec })
  const create: Op = { op: 'tasks.create', service: 'service00001', specVersion: 1, slotFrom: 1, slotTo: 3, desired: 'running' }
  await submit(create)
  const observe = (task: number, state: 'running' | 'failed'): Promise<number> =>
    submit({ op: 'tasks.observe', updates: [{ task, state, message: '' }] })
  /** Also asserts that the incremental index equals a rebuilt one. */
  const nodes = (network: string): string => {
    const rebuilt = new NetworkAttachments(lately)
    rebuilt.reset(store.view())
    const [one, other] = [followed, rebuilt].map((each) => [...each.nodes(network)].sort().join())
    t.equal(one, other, 'incremental and rebuilt index agree')
    return one as string
  }
  /** Whether a node joined or left a network since the last call. */
  const hasChanged = (): boolean => changeFlags.splice(0).includes(true)
  return { submit, observe, nodes, hasChanged, followed, clock }
}

t.test('a node is attached to a network from its first task’s assignment until its last task ends', async (t) => {
  const { submit, observe, nodes, hasChanged, followed } = await setUp()
  t.equal(nodes(id), '', 'an unassigned task attaches no node')
  hasChanged()
  await submit({ op: 'tasks.assign', tasks: [1, 2, 3], nodes: ['n1', 'n1', 'n2'] })
  t.equal(nodes(id), 'n1,n2')
  t.equal(nodes('default'), 'n1,n2')
  t.ok(hasChanged())
  await observe(1, 'running')
  await observe(1, 'failed')
  t.notOk(hasChanged(), 'another of its tasks goes on')
  t.ok(followed.has(id, 'n1'))
  await observe(2, 'failed')
  t.ok(hasChanged())
  t.equal(nodes(id), 'n2')
  t.notOk(followed.has(id, 'n1'))
})

t.test('a node’s departure is remembered for a while, by the local clock', async (t) => {
  const { submit, observe, followed, clock } = await setUp()
  await submit({ op: 'tasks.assign', tasks: [1, 2], nodes: ['n1', 'n2'] })
  t.notOk(followed.hasLeftLately(id, 'n1'), 'it is still attached')
  for (const task of [1, 2]) {
    clock.nowMs += 4_000
    await observe(task, 'running')
    await observe(task, 'failed')
  }
  t.ok(followed.hasLeftLately(id, 'n1'))
  t.notOk(followed.hasLeftLately(id, 'n3'), 'one that was never there')
  clock.nowMs += 1_000
  t.notOk(followed.hasLeftLately(id, 'n1'))
  t.ok(followed.hasLeftLately(id, 'n2'))
  await submit({ op: 'tasks.assign', tasks: [3], nodes: ['n1'] })
  await observe(3, 'running')
  await observe(3, 'failed')
  t.ok(followed.hasLeftLately(id, 'n1'), 'and again')
})

t.test('removing a node ends its attachments, but removing a service keeps them until its tasks end', async (t) => {
  const { submit, observe, nodes } = await setUp()
  await submit({ op: 'tasks.assign', tasks: [1, 2], nodes: ['n1', 'n2'] })
  await submit({ op: 'node.remove', id: 'n2' })
  t.equal(nodes(id), 'n1', 'its tasks are over')
  await submit({ op: 'service.remove', id: 'service00001' })
  t.equal(nodes(id), 'n1', 'its task is to stop, and has not yet')
  await observe(1, 'running')
  await observe(1, 'failed')
  await submit({ op: 'tasks.remove', tasks: [1, 2, 3] })
  t.equal(nodes(id), '')
})

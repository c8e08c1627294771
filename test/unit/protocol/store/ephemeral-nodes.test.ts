/**
 * Tests how the store replaces and deletes ephemeral workers, which have no data directory, and its checks on node names and
 * sizes. `openHarness` opens a store whose commands commit at once. `found` is the operation that bootstraps the cluster, and
 * `node`, `service` and `put` build operations.
 */
import t from 'tap'
import type { NodeState } from '../../../../lib/model/nodes/node.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { findNode } from '../../../../lib/protocol/store/queries.js'
import { clusterWrites, found, node, openHarness, put, service } from './harness.js'

const [old, next] = ['node00000001', 'node00000002']

const worker = (id: string, more: Partial<Extract<Op, { op: 'node.create' }>> = {}): Op => ({
  op: 'node.create',
  id,
  name: 'w1',
  role: 'worker',
  availability: 'active',
  labels: {},
  address: '',
  raftId: undefined,
  isEphemeral: true,
  ...more,
})
const status = (state: NodeState): Op => ({ op: 'node.status', id: old, state, message: '' })

t.test('a new node takes the name of a down ephemeral worker, whose tasks become orphaned', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found, worker(old), status('ready'), ...service('service00001', 'web', 1))
  const [task] = store.view().tasks()
  await submit({ op: 'tasks.assign', tasks: [task?.handle ?? 0], nodes: [old] }, status('down'))
  await submit(worker(next, { isEphemeral: false }))
  t.same(
    [...store.view().nodes()].map(({ id, name }) => [id, name]),
    [[next, 'w1']],
  )
  t.match([...store.view().tasks()], [{ observed: 'orphaned', message: 'node w1 is gone, and another has its name' }])
  t.same(store.view().cluster?.removedNodes, [], 'the replaced worker is not added to the list of banned nodes')
})

t.test('an ephemeral worker keeps its name until it is down; other nodes always keep theirs', async (t) => {
  const { submit } = await openHarness()
  await submit(found, worker(old))
  for (const state of ['unknown', 'ready', 'degraded'] as const) {
    await submit(status(state))
    await t.rejects(
      submit(worker(next)),
      { code: 'ERR_SKEIN_PRECONDITION', detail: { what: state === 'ready' ? 'held name' : 'name of a silent node' } },
      state,
    )
  }
  const others = [
    worker(old, { isEphemeral: false }),
    worker(old, { role: 'manager', raftId: 7 }),
    [worker(old), { op: 'node.desire', id: old, role: 'manager' } as const],
  ]
  for (const other of others) {
    const { submit } = await openHarness()
    await submit(found, ...[other].flat(), status('down'))
    await t.rejects(submit(worker(next)), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  }
})

t.test('only ephemeral workers that are down are forgotten', async (t) => {
  const { store, submit } = await openHarness()
  const forget: Op = { op: 'nodes.forget', nodes: [old, next, 'node00000009', old] }
  await submit(found, worker(old), ...node(next), { op: 'node.status', id: next, state: 'down', message: '' })
  await submit(forget)
  t.equal([...store.view().nodes()].length, 2)
  await submit(status('down'))
  await submit(forget)
  t.same(
    [...store.view().nodes()].map(({ id }) => id),
    [next],
  )
})

t.test('forgetting several nodes writes the cluster record once', async (t) => {
  const harness = await openHarness()
  const { store, submit } = harness
  const ids = Array.from({ length: 50 }, (_, at) => `gone0000${1_000 + at}`)
  const ended = (id: string): Op[] => [
    worker(id, { name: id }),
    { op: 'node.certify', id, key: id, root: 'r', notAfterMs: Number.MAX_SAFE_INTEGER },
    { op: 'node.status', id, state: 'down', message: '' },
  ]
  await submit(found, ...ids.flatMap(ended))
  const writes = clusterWrites(harness)
  await submit({ op: 'nodes.forget', nodes: ids })
  t.same([...store.view().nodes()], [])
  t.same(
    store.view().cluster?.formerNodes.map(({ id }) => id),
    ids,
  )
  t.equal(writes(), 1)
})

t.test(
  'labels of one object stay small enough to be read back, however many commands add to them; they may always shrink',
  async (t) => {
    const { submit } = await openHarness()
    await submit(found, ...node(next))
    const some = (prefix: string) =>
      Object.fromEntries(Array.from({ length: 14 }, (_, at) => [`${prefix}${at}`, 'x'.repeat(4_000)]))
    await submit({ op: 'node.update', id: next, labels: some('a') })
    await t.rejects(submit({ op: 'node.update', id: next, labels: some('b') }), {
      code: 'ERR_SKEIN_TOO_LARGE',
      detail: { what: 'labels', limit: 65_536 },
    })
    await submit({ op: 'node.update', id: next, labels: { a0: null } })
  },
)

t.test('a node whose name or id could be confused with another node’s is refused', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found, worker('abcdef000001', { name: 'buildserver1', isEphemeral: false }))
  const taken = { code: 'ERR_SKEIN_ALREADY_EXISTS', message: /could be taken for buildserver1/ }
  await t.rejects(submit(worker('buildserver1', { name: 'x' })), taken, 'an id that is a name')
  await t.rejects(submit(worker(next, { name: 'abcdef000001' })), taken, 'a name that is an id')
  await submit(worker(next, { name: 'abcdef' }))
  t.throws(() => findNode(store.view(), 'abcdef'), { code: 'ERR_SKEIN_AMBIGUOUS' }, 'the beginning of another’s id')
  t.equal(findNode(store.view(), 'buildserver1').id, 'abcdef000001')
  await submit(worker('ghijkl000002', { name: 'worker1', isEphemeral: false }))
  await t.rejects(
    submit(worker('worker1zzzzz', { name: 'y' })),
    { message: /could be taken for worker1/ },
    'an id that begins with a name',
  )
  t.equal(findNode(store.view(), 'worker1').id, 'ghijkl000002')
})

t.test('the size of all keys is known, through changes, refusals and a snapshot', async (t) => {
  const { store, submit } = await openHarness()
  await submit(found, put('a', 'xx'), put('bb', 'y'))
  t.equal(store.view().keysBytes, 6)
  await submit(put('a', 'xxxx'), { op: 'kv.delete', key: 'bb' })
  t.equal(store.view().keysBytes, 5)
  await t.rejects(submit(put('c', 'z'), { op: 'kv.put', key: '', value: new Uint8Array() }))
  t.equal(store.view().keysBytes, 5)
  const chunks: Uint8Array[] = []
  for await (const chunk of store.snapshot()) chunks.push(chunk)
  const other = await openHarness()
  await other.store.restore(
    (async function* () {
      yield* chunks
    })(),
    { index: store.appliedIndex },
  )
  t.equal(other.store.view().keysBytes, 5)
})

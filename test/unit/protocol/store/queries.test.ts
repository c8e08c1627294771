/**
 * Tests how a reference (an id, a name or an id prefix) resolves to a node, service or task. A task's id is
 * `service.slot.generation`. `openHarness` opens a store whose commands commit at once. `found` bootstraps the cluster, and
 * `service(id, name, replicas)` also creates the tasks.
 */
import t from 'tap'
import { taskId } from '../../../../lib/model/tasks/task.js'
import { findNode, findService, findTask, managersOf, newestTask, taskName } from '../../../../lib/protocol/store/queries.js'
import { found, node, openHarness, service } from './harness.js'

async function setUp() {
  const harness = await openHarness()
  await harness.submit(
    found,
    ...node('aaa000000001', 'one'),
    ...node('aaa000000002', 'two'),
    ...node('bbb000000003', 'three'),
    ...service('service00001', 'web', 2),
    ...service('service00002', 'service00001x', 1),
  )
  return { ...harness, view: harness.store.view() }
}

t.test('an object is found by id, by name and by a prefix that only it has', async (t) => {
  const { view } = await setUp()
  t.equal(findNode(view, 'aaa000000001').name, 'one')
  t.equal(findNode(view, 'one').id, 'aaa000000001')
  t.equal(findNode(view, 'bbb000').id, 'bbb000000003')
  t.equal(findService(view, 'web').id, 'service00001')
  t.equal(findService(view, 'service00002').spec.name, 'service00001x')
  t.equal(findService(view, 'service00001').spec.name, 'web', 'an id goes before a prefix of a name')
})

t.test('an unknown or ambiguous reference is refused with advice', async (t) => {
  const { view } = await setUp()
  t.throws(() => findNode(view, 'zzz'), { code: 'ERR_SKEIN_NOT_FOUND', message: /node "zzz".*list the nodes/ })
  t.throws(() => findNode(view, ''), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.throws(() => findNode(view, 'bbb00'), { code: 'ERR_SKEIN_NOT_FOUND' }, 'the prefix is too short')
  t.throws(() => findService(view, 'nothing'), { code: 'ERR_SKEIN_NOT_FOUND', detail: { kind: 'service', ref: 'nothing' } })
  t.throws(() => findNode(view, 'aaa000'), {
    code: 'ERR_SKEIN_AMBIGUOUS',
    detail: { candidates: ['aaa000000001', 'aaa000000002'] },
  })
  t.throws(() => findService(view, 'service'), { code: 'ERR_SKEIN_AMBIGUOUS' })
})

t.test('service.slot resolves to the newest attempt in that slot', async (t) => {
  const { view, submit } = await setUp()
  await submit({ op: 'tasks.create', service: 'service00001', specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'ready' })
  t.equal(taskId(findTask(view, 'web.1')), 'service00001.1.2')
  t.equal(taskId(findTask(view, 'service00001.2')), 'service00001.2.1')
  t.equal(taskId(findTask(view, 'service00001.1.1')), 'service00001.1.1')
  t.equal(taskId(findTask(view, 'service00001.2.')), 'service00001.2.1')
  t.equal(newestTask(view, 'service00001', 9), undefined)
  t.throws(() => findTask(view, 'web.9'), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.throws(() => findTask(view, 'service00001.1.'), { code: 'ERR_SKEIN_AMBIGUOUS' })
  await submit({ op: 'service.remove', id: 'service00001' })
  t.equal(taskName(view, findTask(view, 'service00001.1.2')), 'web.1', 'the name outlives the service')
})

t.test('managers are listed by id', async (t) => {
  const { view, submit } = await setUp()
  const manager = (id: string, raftId: number) =>
    ({
      op: 'node.create',
      id,
      name: `m-${id}`,
      role: 'manager',
      availability: 'active',
      labels: {},
      address: '',
      raftId,
    }) as const
  await submit(manager('zzz000000001', 5), manager('ccc000000001', 6))
  t.same(
    managersOf(view).map((each) => each.id),
    ['ccc000000001', 'zzz000000001'],
  )
})

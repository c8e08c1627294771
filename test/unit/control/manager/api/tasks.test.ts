/**
 * Tests the pagination of the task list. `service(id, name, replicas)` returns the operations that create a service and its
 * tasks. A task's id is `service.slot.generation`.
 */
import t from 'tap'
import { pageOfTasks } from '../../../../../lib/control/manager/api/tasks.js'
import { taskId } from '../../../../../lib/model/tasks/task.js'
import type { StoreView } from '../../../../../lib/protocol/store/view.js'
import { found, node, openHarness, service } from '../../../protocol/store/harness.js'

/** The ids sort in a different order from the names. */
const [zebra, apple, mango] = ['aaa000000001', 'bbb000000002', 'ccc000000003']

async function setUp() {
  const harness = await openHarness()
  await harness.submit(
    found,
    ...node('node00000001', 'one'),
    ...service(zebra, 'zebra', 3),
    ...service(apple, 'apple', 2),
    ...service(mango, 'mango', 1),
    { op: 'tasks.create', service: apple, specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' },
  )
  return { ...harness, view: harness.store.view() }
}

const inOrder = [`${apple}.1.2`, `${apple}.1.1`, `${apple}.2.1`, `${mango}.1.1`, `${zebra}.1.1`, `${zebra}.2.1`, `${zebra}.3.1`]

function pages(view: StoreView, filter: Parameters<typeof pageOfTasks>[1], size: number): string[] {
  const ids: string[] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const { tasks, next } = pageOfTasks(view, filter, after, size)
    ids.push(...tasks.map(taskId))
    after = next
  }
  return ids
}

t.test('pages of any size list every task once, ordered by service name and slot, newest attempt first', async (t) => {
  const { view } = await setUp()
  for (const size of [1, 2, 3, 7, 100]) {
    t.same(pages(view, {}, size), inOrder)
    t.same(pages(view, { service: 'zebra' }, size), inOrder.slice(4))
  }
})

t.test('removing a task between two pages skips no other task', async (t) => {
  const { view, store, submit } = await setUp()
  const first = pageOfTasks(view, {}, '', 2)
  await submit({ op: 'tasks.remove', tasks: first.tasks.map(({ handle }) => handle) })
  t.same(pageOfTasks(store.view(), {}, first.next ?? '', 100).tasks.map(taskId), inOrder.slice(2))
})

t.test('tasks of a removed service are found by its id or name until they are forgotten', async (t) => {
  const { view, submit } = await setUp()
  const handles = [...view.tasksOfService(zebra)].map(({ handle }) => handle)
  await submit({ op: 'service.remove', id: zebra })
  for (const ref of [zebra, 'zebra']) t.same(pages(view, { service: ref }, 2), inOrder.slice(4))
  await submit({ op: 'tasks.remove', tasks: handles })
  t.throws(() => pages(view, { service: zebra }, 2), { code: 'ERR_SKEIN_NOT_FOUND' })
})

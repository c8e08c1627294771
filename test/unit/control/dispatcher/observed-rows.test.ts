/**
 * Tests which gossip rows the leader accepts. Workers publish the state of each task as a row, keyed by the task's id
 * (`service.slot.generation`), and `findInRows` turns rows into updates for the store.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { read } from '../../../../lib/base/wire/decode.js'
import { findInRows, freshLoad, type ObservedRow } from '../../../../lib/control/dispatcher/observed-rows.js'
import { canAdvance, isTerminal, type TaskState, taskId } from '../../../../lib/model/tasks/task.js'
import type { TaskReport } from '../../../../lib/protocol/contract/peers/session.js'
import { reportedStates } from '../../../../lib/protocol/contract/peers/session.js'
import { loadPeriodMs, readTaskRow } from '../../../../lib/protocol/contract/peers/worker-rows.js'
import { found, newestLevel, node, openHarness, service } from '../../protocol/store/harness.js'

const nodes = ['node00000001', 'node00000002', 'node00000003']

/** A store with six tasks: 1 and 2 are on the first node, 3 and 4 on the second, and the rest are unassigned. */
async function setUp() {
  const harness = await openHarness()
  await harness.submit(found, newestLevel, ...nodes.flatMap((id) => node(id)), ...service('service00001', 'web', 6))
  await harness.submit(...nodes.map((id) => ({ op: 'node.status', id, state: 'ready', message: '' }) as const))
  await harness.submit({ op: 'tasks.assign', tasks: [1, 2, 3, 4], nodes: [nodes[0], nodes[0], nodes[1], nodes[1]] as string[] })
  return { ...harness, view: harness.store.view() }
}

const row = (owner: string, key: string, state: TaskReport['state']): ObservedRow => ({
  owner,
  key,
  value: { state, message: 'm' },
})

t.test('a row of an unknown task creates nothing', async (t) => {
  const { view } = await setUp()
  const before = view.taskCount()
  t.same(findInRows([row(nodes[0] as string, 'service00009.1.1', 'running')], view), [])
  t.equal(view.taskCount(), before)
})

t.test('a row’s message is truncated to the same length as that of a task report', async (t) => {
  const { message } = read(readTaskRow, { state: 'running', message: 'x'.repeat(16_000) })
  t.equal(message, 'x'.repeat(300))
})

t.test('a row counts only from the node the task was given to', async (t) => {
  const { view } = await setUp()
  t.same(findInRows([row(nodes[1] as string, 'service00001.1.1', 'failed')], view), [])
  t.match(findInRows([row(nodes[0] as string, 'service00001.1.1', 'failed')], view), [{ task: 1, state: 'failed' }])
})

t.test('a row of an earlier attempt does not affect the current attempt', async (t) => {
  const { view, submit } = await setUp()
  await submit({ op: 'tasks.desire', tasks: [1], desired: 'remove' }, { op: 'tasks.remove', tasks: [1] })
  await submit({ op: 'tasks.create', service: 'service00001', specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' })
  const again = [...view.tasksOfSlot('service00001', 1)].at(-1)
  t.equal(again?.generation, 2)
  await submit({ op: 'tasks.assign', tasks: [again?.handle ?? 0], nodes: [nodes[0] as string] })
  t.same(findInRows([row(nodes[0] as string, 'service00001.1.1', 'failed')], view), [], 'nor does it bring the removed one back')
})

t.test('a row cannot move a task back to an earlier state', async (t) => {
  const { view, submit } = await setUp()
  await submit({
    op: 'tasks.observe',
    updates: [
      { task: 1, state: 'failed', message: '' },
      { task: 2, state: 'running', message: '' },
    ],
  })
  const own = nodes[0] as string
  t.same(findInRows([row(own, 'service00001.1.1', 'running'), row(own, 'service00001.2.1', 'starting')], view), [])
  t.match(findInRows([row(own, 'service00001.2.1', 'complete')], view), [{ task: 2, state: 'complete' }])
})

t.test('a load report expires after three periods on the local clock', async (t) => {
  const load = { count: 1, cpu: 0.5, memoryFreeBytes: 1, unreservedCpuNanos: 1, unreservedMemoryBytes: 1, tasks: 0, lagMs: 1 }
  // Workers also gossip their load, once every `loadPeriodMs`. The second argument is the report's age.
  t.equal(freshLoad(load, 3 * loadPeriodMs), load)
  t.equal(freshLoad(load, 3 * loadPeriodMs + 1), undefined)
  t.equal(freshLoad(undefined, 1), undefined)
  t.equal(freshLoad(load, undefined), undefined)
})

t.test('for any rows: only known tasks of the row’s owner advance, and a second pass finds nothing', async (t) => {
  const { view, submit } = await setUp()
  const ids = [...view.tasks()].map(taskId)
  const any = fc.record({
    owner: fc.constantFrom(...nodes, 'stranger0001'),
    key: fc.constantFrom(...ids, 'service00001.1.2', 'service00002.1.1', 'nonsense'),
    value: fc.record({ state: fc.constantFrom<TaskState>(...reportedStates), message: fc.constant('m') }),
  })
  const batches = await fc.sample(fc.array(any, { maxLength: 12 }), { numRuns: 200, seed: 11 })
  for (const rows of batches) {
    const before = new Map([...view.tasks()].map((task) => [task.handle, task]))
    const updates = findInRows(rows, view)
    for (const { task: handle, state } of updates) {
      const was = before.get(handle)
      if (was === undefined || !canAdvance(was.observed, state) || (isTerminal(was.observed) !== false && !isTerminal(state)))
        t.fail(`task ${handle} to ${state}`)
      if (!rows.some(({ owner, key }) => was !== undefined && owner === was.node && key === taskId(was)))
        t.fail(`task ${handle}: not its node`)
    }
    if (updates.length > 0) await submit({ op: 'tasks.observe', updates })
    for (const task of view.tasks()) {
      const was = before.get(task.handle)
      if (was === undefined || (task.observed !== was.observed && !canAdvance(was.observed, task.observed)))
        t.fail('a task moved back to an earlier state')
    }
    const again = findInRows(rows, view).filter(({ task, state }) =>
      updates.some((one) => one.task === task && one.state === state),
    )
    t.same(again, [], 'what was recorded is not recorded twice')
  }
  t.equal([...view.tasks()].length, ids.length, 'nothing was created')
})

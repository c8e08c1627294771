/**
 * Checks with V8 intrinsics that task records keep a compact layout through their life cycle. `openHarness` opens a store whose
 * commands commit at once. `found` bootstraps the cluster, and `node` and `service` build operations.
 */
import { setFlagsFromString } from 'node:v8'
import { runInThisContext } from 'node:vm'
import t from 'tap'
import { found, node, openHarness, service } from './harness.js'

setFlagsFromString('--allow-natives-syntax')
const haveSameShape = runInThisContext('(a, b) => %HaveSameMap(a, b) && %HasFastProperties(a)')

t.test('task records share a hidden class, without which they take three times the memory', async (t) => {
  const { store, submit } = await openHarness()
  const [id, tasks] = ['node00000001', Array.from({ length: 1_000 }, (_, at) => at + 1)]
  const observe = (state: 'starting' | 'running' | 'shutdown') =>
    ({ op: 'tasks.observe', updates: tasks.map((task) => ({ task, state, message: state })) }) as const
  await submit(found, ...node(id), ...service('service00001', 'web', tasks.length))
  for (const op of [
    { op: 'tasks.assign', tasks, nodes: tasks.map(() => id) },
    observe('starting'),
    observe('running'),
    { op: 'tasks.desire', tasks, desired: 'shutdown' },
    observe('shutdown'),
  ] as const) {
    await submit(op)
    t.ok(haveSameShape(store.view().task(999), store.view().task(1_000)), op.op)
  }
})

/**
 * Tests the agent's `witness` option, a listener for state changes of the node's tasks. `bench` builds an agent with a fake
 * leader and driver, and `again()` builds a restarted one. `manager.first` is the initial task list, and `stopGate` blocks a
 * task's stop until it is resolved.
 */
import t from 'tap'
import type { TaskStateListener } from '../../../../lib/runtime/agent/index.js'
import { bench } from './bench.js'
import { aTask, complete, incremental, settle } from './fakes.js'

/** Records each notification: the desired state unless it is `running`, and the observed state. */
function listener(): { readonly witness: TaskStateListener; changes(): string[] } {
  const reported: string[] = []
  return {
    witness: {
      saw: ({ id, desired }, { state }) =>
        reported.push(desired === 'running' ? `${id} ${state}` : `${id} ${state}, to ${desired}`),
      gone: (id) => reported.push(`${id} gone`),
    },
    changes: () => reported.splice(0),
  }
}

t.test('a witness sees every state of a task, the stop request before the task stops, and its removal', async (t) => {
  const { witness, changes } = listener()
  const { agent, manager, driver } = bench(t, { witness })
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  const states = ['assigned', 'accepted', 'preparing', 'ready', 'starting', 'running']
  t.same(
    changes(),
    states.map((state) => `web.1.1 ${state}`),
  )
  const gate = Promise.withResolvers<void>()
  driver.stopGate = gate
  manager.push(incremental(1, { set: [aTask('web.1.1', 'shutdown')] }))
  await settle()
  t.same(driver.unit('web.1.1').calls, ['start', 'stop'])
  t.same(changes(), ['web.1.1 running, to shutdown'], 'while it still runs')
  gate.resolve()
  await manager.until(() => manager.stateOf('web.1.1') === 'shutdown')
  manager.push(incremental(2, { remove: ['web.1.1'], set: [aTask('web.1.2')] }))
  await manager.until(() => manager.stateOf('web.1.2') === 'running')
  await settle()
  t.same(
    changes().filter((line) => line.endsWith('gone')),
    ['web.1.1 gone'],
  )
  await agent.stop()
  t.same(changes(), ['web.1.2 running, to remove', 'web.1.2 shutdown'], 'a stopping peer announces the stop before the task ends')
})

t.test('after a restart the witness receives the states of the restored tasks', async (t) => {
  const first = bench(t)
  first.manager.first = complete([aTask('web.1.1')])
  await first.agent.start()
  await first.manager.until(() => first.manager.stateOf('web.1.1') === 'running')
  await first.agent.stop({ drain: 'leave-tasks' })
  const { witness, changes } = listener()
  const again = first.again(undefined, { witness })
  await again.start()
  // The fake driver recovers no running task, so the restored one has failed.
  t.same(changes(), ['web.1.1 failed'])
})

/**
 * A manager that was restored from older state reuses task ids. Tests how a node decides whether its existing task is the one
 * that is now assigned under that id. `labelled` lists the fields that are filled in from labels, which may change while the task
 * runs.
 *
 * `bench` builds an agent with a fake leader and driver. After `loseLeader()` it reconnects and receives `manager.first`.
 */
import t from 'tap'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import { canContinue, isAsAssigned } from '../../../../lib/runtime/agent/same-task.js'
import { bench } from './bench.js'
import { aTask, complete } from './fakes.js'

const plain = aTask('web.1.1')
const withSpec = (spec: object, more?: object): AssignedTask => ({ ...plain, spec: { ...plain.spec, ...spec }, ...more })

t.test('only what a rollout would replace makes a task differ', async (t) => {
  const networks = plain.spec.networks.map((each) => ({ ...each, engine: { internal: true } }))
  // Each row has an assignment, and whether it counts as the same task as `plain`.
  const cases = [
    [withSpec({ env: { V: 'bad' } }), false],
    [withSpec({ command: ['other'] }), false],
    [withSpec({ image: 'app:2' }), false],
    [withSpec({ secrets: [{ id: 's', target: 's' }] }), false],
    [withSpec({ env: { V: 'bad' } }, { labelled: ['env.TEAM'] }), false],
    [withSpec({ env: { ...plain.spec.env, TEAM: 'b' } }, { labelled: ['env.TEAM'] }), true],
    [withSpec({ env: { ...plain.spec.env, SKEIN_SCHEDULED_FOR: 'noon' } }), true],
    [withSpec({ workingDir: null, image: undefined, networks }), true],
    [withSpec({}, { ownPorts: [80], desired: 'ready' }), true],
  ] as const
  for (const [assigned, isSame] of cases) t.equal(isAsAssigned(plain, assigned), isSame, JSON.stringify(assigned.spec))
})

t.test('under a reused id, only a live task or the same scheduled run continues', async (t) => {
  // The task of a cron job's run at this time. Only an equal time proves that completed work is the work now assigned.
  const at = (time: string) => withSpec({ env: { SKEIN_SCHEDULED_FOR: time } })
  // Columns: the node's existing task, its state, whether it is being stopped, the task now assigned under its id, and whether
  // the existing task can serve as that one.
  const cases = [
    [plain, 'running', false, plain, true],
    [plain, 'running', true, plain, false],
    [plain, 'running', false, withSpec({ command: ['other'] }), false],
    [plain, 'complete', true, plain, false],
    [at('noon'), 'complete', true, at('noon'), true],
    [at('noon'), 'failed', true, at('noon'), false],
    [at('noon'), 'complete', true, at('night'), false],
    [at('noon'), 'running', false, at('night'), false],
  ] as const
  for (const [present, state, isStopping, assigned, can] of cases) t.equal(canContinue(present, state, isStopping, assigned), can)
})

t.test('a running task continues as the equal task that a restored manager has created under its id', async (t) => {
  const { agent, manager, driver, loseLeader } = bench(t)
  manager.first = complete([{ ...plain, createdAtMs: 1 }])
  await agent.start()
  await manager.until(() => manager.stateOf(plain.id) === 'running')
  // A different `createdAtMs` reveals the reused id. `checksSpecs` tells the agent to compare its tasks with the assigned ones.
  manager.first = { ...complete([{ ...plain, createdAtMs: 2 }]), checksSpecs: true }
  loseLeader()
  await manager.until(() => manager.reportOf(plain.id)?.createdAtMs === 2)
  t.equal(driver.calls.filter((call) => /^(start|stop) /.test(call)).length, 1)
})

t.test('a running task that differs from its assignment is stopped before the assigned one starts', async (t) => {
  const { agent, manager, driver, loseLeader } = bench(t)
  manager.first = complete([withSpec({ env: { V: 'bad' } })])
  await agent.start()
  await manager.until(() => manager.stateOf(plain.id) === 'running')
  manager.first = { ...complete([withSpec({ env: { V: 'good' } })]), checksSpecs: true }
  loseLeader()
  const steps = () => driver.calls.map((call) => call.split(' ')[0]).filter((step) => step === 'start' || step === 'stop')
  await manager.until(() => steps().length === 3 && agent.tasks()[0]?.state === 'running')
  t.strictSame(steps(), ['start', 'stop', 'start'])
})

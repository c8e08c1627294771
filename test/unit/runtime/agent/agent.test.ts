/**
 * Tests the agent, which runs a node's tasks through a driver and reports their states to the leader. A unit is the driver's
 * handle for one task, and `web.1.2` is the second attempt in slot 1 of `web`.
 *
 * `bench` builds an agent with a fake leader, a fake driver and a manual clock, and `again()` builds its successor on the same
 * storage. `manager.first` is the initial task list, and `push` sends changes. A gate blocks a fake's call until it is resolved,
 * and `settle()` lets pending callbacks run.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { silentLogger } from '../../../../lib/base/logger.js'
import { makeKey } from '../../../../lib/base/storage/keyspace.js'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import type { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { VolumeMount } from '../../../../lib/model/data/mount.js'
import type { DesiredState } from '../../../../lib/model/tasks/task.js'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import type { Agent } from '../../../../lib/runtime/agent/index.js'
import type { UnitEnd } from '../../../../lib/runtime/drivers/driver.js'
import { inlineDriver, type KeptLog, type Unit } from '../../../../lib/runtime/drivers/index.js'
import { bench } from './bench.js'
import { aTask, complete, FakeDriver, FakeUnit, incremental, settle } from './fakes.js'

/** Whether the agent stops within `ms` on its own clock. */
async function stopsWithin(ms: number, agent: Agent, clock: ManualClock): Promise<boolean> {
  let isStopped = false
  void agent.stop().then(() => {
    isStopped = true
  })
  for (let passed = 0; passed < ms && !isStopped; passed += 1_000) {
    await settle(5)
    clock.advance(1_000)
  }
  return isStopped
}

t.test('an agent introduces its node, runs what it is assigned and reports every state it reached', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  t.match(manager.hellos[0], { address: '127.0.0.1:7000', description: { drivers: ['fake'], resources: { cpuNanos: 2e9 } } })
  t.equal(agent.session, 's1')
  driver.unit('web.1.1').exit({ code: 0 })
  await manager.until(() => manager.stateOf('web.1.1') === 'complete')
  t.same(manager.reportOf('web.1.1'), { id: 'web.1.1', state: 'complete', message: 'finished', exitCode: 0 })
  t.same(driver.calls, ['prepare web.1.1', 'start web.1.1'])
})

t.test('a node registers its new address in a new session, and its tasks keep running', async (t) => {
  let address = '10.0.0.1:7946'
  const { agent, manager, driver, clock } = bench(t, { address: () => address })
  agent.registerAnew()
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  address = '10.0.0.2:7946'
  agent.registerAnew()
  await settle()
  clock.advance(100)
  await manager.until(() => manager.hellos.length === 2)
  t.equal(manager.hellos[1]?.address, address)
  await settle()
  t.same(driver.calls, ['prepare web.1.1', 'start web.1.1'])
})

t.test('an assignment for a driver the node does not have is rejected, naming those it has', async (t) => {
  const { agent, manager } = bench(t)
  manager.first = complete([aTask('web.1.1', 'running', 'docker')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'rejected')
  t.equal(manager.reportOf('web.1.1')?.message, 'this node has no driver "docker"; it has: fake')
})

t.test('an error in prepare rejects the task and an error in start fails it, both with the reason', async (t) => {
  const { agent, manager, driver } = bench(t)
  driver.prepareError = new Error('command "foo" not found on PATH')
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'rejected')
  t.equal(manager.reportOf('web.1.1')?.message, 'command "foo" not found on PATH')
  driver.prepareError = undefined
  driver.startError = new Error('no such interpreter')
  manager.push(incremental(1, { set: [aTask('web.1.2')] }))
  await manager.until(() => manager.stateOf('web.1.2') === 'failed')
  t.equal(manager.reportOf('web.1.2')?.message, 'no such interpreter')
})

t.test('a driver whose prepare() gives no unit has the task rejected, with what is missing', async (t) => {
  const { agent, manager, driver } = bench(t)
  driver.prepare = async () => undefined as unknown as Unit
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'rejected')
  t.match(manager.reports.flat().at(-1)?.message, /driver fake: .* no unit: it has no start, wait, stop$/)
})

t.test('a stopping agent gives up on a hung driver shortly after the grace period', async (t) => {
  const { agent, manager, driver, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  driver.stopGate = Promise.withResolvers<void>()
  let isOver = false
  const stopped = agent.stop().then(() => {
    isOver = true
  })
  await settle()
  // The limit is the task's grace period of 1 s, plus 5 s.
  clock.advance(5_900)
  await settle()
  t.equal(isOver, false)
  clock.advance(200)
  await stopped
  t.match(
    manager.reports.flat().at(-1)?.message,
    /the peer stopped; the task could not be stopped: its driver did not stop it within 6000 ms/,
  )
})

t.test('a task with desired state ready is prepared, and starts only when the desired state is running', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = complete([aTask('web.1.2', 'ready')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.2') === 'ready')
  await settle()
  t.same(driver.calls, ['prepare web.1.2'])
  manager.push(incremental(1, { set: [aTask('web.1.2', 'running')] }))
  await manager.until(() => manager.stateOf('web.1.2') === 'running')
  t.equal(driver.running.size, 1)
})

t.test(
  'a task with desired state shutdown is stopped and reported, and an earlier desired state does not restart it',
  async (t) => {
    const { agent, manager, driver } = bench(t)
    manager.first = complete([aTask('web.1.1')])
    await agent.start()
    await manager.until(() => manager.stateOf('web.1.1') === 'running')
    manager.push(incremental(1, { set: [aTask('web.1.1', 'shutdown')] }))
    await manager.until(() => manager.stateOf('web.1.1') === 'shutdown')
    manager.push(incremental(2, { set: [aTask('web.1.1', 'running')] }))
    await settle()
    t.equal(driver.running.size, 0)
    t.same(driver.calls, ['prepare web.1.1', 'start web.1.1', 'stop web.1.1'])
  },
)

t.test('a shutdown cancels a hung prepare, and a unit that arrives later is removed', async (t) => {
  const { agent, manager, driver } = bench(t)
  const gate = Promise.withResolvers<void>()
  driver.prepareGate = gate
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'preparing')
  manager.push(incremental(1, { set: [aTask('web.1.1', 'shutdown')] }))
  await manager.until(() => manager.stateOf('web.1.1') === 'shutdown')
  gate.resolve()
  await settle()
  t.same(driver.calls, ['prepare web.1.1', 'remove web.1.1'])
})

t.test('removed tasks are stopped, removed and forgotten, also on disk', async (t) => {
  const { agent, manager, driver, again } = bench(t)
  manager.first = complete([aTask('web.1.1'), aTask('web.2.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running' && manager.stateOf('web.2.1') === 'running')
  manager.push(incremental(1, { remove: ['web.1.1'] }))
  await settle()
  t.same(driver.unit('web.1.1').calls, ['start', 'stop', 'remove'])
  t.same(
    agent.tasks().map(({ id }) => id),
    ['web.2.1'],
  )
  await agent.stop({ drain: 'leave-tasks' })
  const next = again()
  await next.start()
  t.same(
    next.tasks().map(({ id }) => id),
    ['web.2.1'],
  )
})

t.test('a task that the cluster does not know is stopped and forgotten', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await settle()
  // The leader returns these ids of unknown tasks in its response to the next report.
  manager.forget = ['web.1.1', 'never.heard.of']
  manager.push(incremental(1, { set: [aTask('web.2.1')] }))
  await manager.until(() => manager.stateOf('web.2.1') === 'running')
  await settle()
  t.same(driver.unit('web.1.1').calls, ['start', 'stop', 'remove'])
  t.same(
    agent.tasks().map(({ id }) => id),
    ['web.2.1'],
  )
})

t.test('a restarted agent takes over what its driver still runs, without starting it again', async (t) => {
  const { agent, manager, driver, again } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await agent.stop({ drain: 'leave-tasks' })
  t.equal(driver.running.size, 1, 'left running')
  const unit = driver.unit('web.1.1')
  driver.recoverable.set('web.1.1', unit)
  manager.reports.length = 0
  const next = again()
  await next.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  t.same(driver.recoverRequests, ['web.1.1'])
  t.same(driver.calls, ['prepare web.1.1', 'start web.1.1'])
  unit.exit({ code: 0 })
  await manager.until(() => manager.stateOf('web.1.1') === 'complete')
})

t.test('a failing readiness check stops no task, and readiness survives a restart of the agent', async (t) => {
  let code = 1
  const driver = new FakeDriver()
  const prepare = driver.prepare.bind(driver)
  driver.prepare = async (...args) => Object.assign(await prepare(...args), { exec: async () => code })
  const { agent, manager, clock, again } = bench(t, { drivers: [driver] })
  const task = aTask('web.1.1')
  const reports = async (state: string, message: string): Promise<void> => {
    for (let probes = 0; probes < 20 && manager.reportOf(task.id)?.message !== message; probes++) {
      await settle()
      clock.advance(10)
    }
    t.has(manager.reportOf(task.id), { state, message })
  }
  const unready = 'not ready: the ready command exited with code 1'
  manager.first = complete([{ ...task, spec: { ...task.spec, ready: { command: ['check'], intervalMs: 10 } } }])
  await agent.start()
  await reports('starting', unready)
  code = 0
  await reports('running', 'started')
  code = 1
  await reports('running', unready)
  await agent.stop({ drain: 'leave-tasks' })
  driver.recoverable.set(task.id, driver.unit(task.id))
  manager.reports.length = 0
  await again(driver).start()
  await manager.until(() => manager.reportOf(task.id) !== undefined)
  t.has(manager.reportOf(task.id), { state: 'running', message: unready })
  code = 0
  await reports('running', 'ready again')
  t.same(driver.calls, ['prepare web.1.1', 'start web.1.1'])
})

t.test('a restarted agent reports a vanished task as failed, and does not run it again', async (t) => {
  const { agent, manager, again } = bench(t)
  manager.first = complete([aTask('web.1.1'), aTask('web.2.1', 'ready')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running' && manager.stateOf('web.2.1') === 'ready')
  await agent.stop({ drain: 'leave-tasks' })
  manager.reports.length = 0
  const driver = new FakeDriver()
  const next = again(driver)
  await next.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'failed')
  t.equal(manager.reportOf('web.1.1')?.message, 'the peer restarted')
  await settle()
  t.same(driver.calls, ['prepare web.2.1'], 'a task that had not started continues')
  manager.push(incremental(1, { set: [aTask('web.2.1', 'running'), aTask('web.1.2')] }))
  await manager.until(() => manager.stateOf('web.2.1') === 'running' && manager.stateOf('web.1.2') === 'running')
  t.notOk(driver.calls.includes('start web.1.1'))
})

t.test('the last desired state survives a restart', async (t) => {
  const { agent, manager, driver, again } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  driver.stopGate = Promise.withResolvers<void>()
  manager.push(incremental(1, { set: [aTask('web.1.1', 'shutdown')] }))
  await settle()
  t.ok(driver.calls.includes('stop web.1.1'), 'it is being stopped')
  // The peer dies here: nothing of the first agent is awaited.
  manager.reports.length = 0
  const next = again(new FakeDriver())
  await next.start()
  t.match(next.tasks(), [{ id: 'web.1.1', state: 'shutdown', message: 'the peer restarted' }])
})

t.test('an agent that lost task rows reruns no task that may have started, and runs later assignments', async (t) => {
  const { agent, manager, storage, again } = bench(t)
  manager.first = complete([aTask('web.1.1'), aTask('web.2.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running' && manager.stateOf('web.2.1') === 'running')
  await agent.stop({ drain: 'leave-tasks' })
  await storage.open().batch([{ type: 'delete', key: makeKey('agent', 'task', 'web.1.1') }], { sync: false })
  manager.reports.length = 0
  const driver = new FakeDriver()
  const warnings: string[] = []
  await again(driver, { logger: { ...silentLogger, warn: (_, message) => warnings.push(message) } }).start()
  await manager.until(() => manager.stateOf('web.1.1') === 'failed' && manager.stateOf('web.2.1') === 'failed')
  t.equal(manager.reportOf('web.1.1')?.message, 'the peer restarted')
  manager.push(incremental(1, { set: [aTask('web.1.2')] }))
  await manager.until(() => manager.stateOf('web.1.2') === 'running')
  t.same(driver.calls, ['prepare web.1.2', 'start web.1.2'])
  t.same(warnings, ['the task table in db/ was damaged; tasks that may have started are replaced'])
})

t.test('an agent whose state was wiped stops no unknown task and runs its assignments', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = complete([aTask('web.1.7')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.7') === 'running')
  t.same(driver.recoverRequests, [])
  t.same(driver.calls, ['prepare web.1.7', 'start web.1.7'])
})

t.test('a task is stored as starting before it is started', async (t) => {
  const { agent, manager, driver, storage, again } = bench(t)
  manager.first = complete([aTask('web.1.1', 'ready')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'ready')
  storage.failure = new Error('disk full')
  manager.push(incremental(1, { set: [aTask('web.1.1', 'running')] }))
  t.match(await agent.ended, { message: 'disk full' })
  t.same(driver.calls, ['prepare web.1.1'], 'not started')
  storage.failure = undefined
  const next = again()
  await next.start()
  t.match(next.tasks(), [{ state: 'ready' }])
})

t.test('a unit that fails to stop is not reported as stopped until it has stopped', async (t) => {
  const { agent, manager, driver, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  driver.stopErrors = 2
  manager.push(incremental(1, { set: [aTask('web.1.1', 'shutdown')] }))
  await settle()
  t.equal(manager.stateOf('web.1.1'), 'running')
  clock.advance(500)
  await settle()
  t.equal(manager.stateOf('web.1.1'), 'running')
  clock.advance(1_000)
  await manager.until(() => manager.stateOf('web.1.1') === 'shutdown')
  t.equal(driver.running.size, 0)
})

t.test('a task assigned again during its removal starts only after the removal', async (t) => {
  const { agent, manager, driver } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  const gate = Promise.withResolvers<void>()
  driver.stopGate = gate
  manager.push(incremental(1, { remove: ['web.1.1'] }))
  manager.push(incremental(2, { set: [aTask('web.1.1')] }))
  await settle()
  t.same(driver.calls, ['prepare web.1.1', 'start web.1.1', 'stop web.1.1'])
  driver.stopGate = undefined
  gate.resolve()
  await settle()
  t.same(driver.calls.slice(3), ['remove web.1.1', 'prepare web.1.1', 'start web.1.1'])
  t.equal(driver.running.size, 1)
})

t.test('stop leaves the session, stops all tasks concurrently, reports them, then closes drivers and storage', async (t) => {
  const { agent, manager, driver, storage } = bench(t)
  const tasks = ['web.1.1', 'web.2.1', 'web.3.1'].map((id) => aTask(id))
  manager.first = complete([...tasks, aTask('web.4.1', 'ready')])
  await agent.start()
  await manager.until(() => tasks.every(({ id }) => manager.stateOf(id) === 'running') && manager.stateOf('web.4.1') === 'ready')
  const gate = Promise.withResolvers<void>()
  driver.stopGate = gate
  const stopped = agent.stop()
  await settle()
  t.same(manager.left, ['s1'], 'it leaves first, so the manager need not wait for missed heartbeats')
  t.equal(driver.calls.filter((call) => call.startsWith('stop')).length, 4, 'all at once')
  t.equal(driver.closed, 0)
  gate.resolve()
  await stopped
  t.equal(driver.running.size, 0)
  t.equal(driver.closed, 1)
  const ends = [...tasks, aTask('web.4.1')].map(({ id }) => ({ id, state: 'shutdown', message: 'the peer stopped' }))
  t.match(agent.tasks(), ends)
  const reported = ends.map(({ id }) => manager.reportOf(id))
  t.match(reported, ends, 'the tasks are reported as stopped, not failed')
  t.equal(await agent.ended, undefined)
  const writes = storage.writes
  await agent.stop()
  t.equal(storage.writes, writes, 'a second stop does nothing')
})

t.test('a task that ends with its peer is neither failed nor complete, whichever gets the signal first', async (t) => {
  for (const code of [143, 0, 1]) {
    const { agent, manager, driver, clock } = bench(t)
    manager.first = complete([aTask('web.1.1')])
    await agent.start()
    await manager.until(() => manager.stateOf('web.1.1') === 'running')
    await settle()
    // A machine shutdown signals all processes. Only a task that exits at once can end before its peer notices.
    const isFirst = code === 143
    if (isFirst) driver.unit('web.1.1').exit({ code, why: 'killed by SIGTERM' })
    await settle()
    t.equal(manager.stateOf('web.1.1'), 'running', 'an exit by SIGTERM is not reported at once, in case the peer is stopping too')
    agent.announceStop()
    if (!isFirst) driver.unit('web.1.1').exit({ code })
    await settle()
    await agent.stop()
    t.match(manager.reportOf('web.1.1'), { state: 'shutdown', message: 'the peer stopped', exitCode: code })
    t.equal(clock.pending, 0)
  }
})

t.test('a task that a signal kills is reported as failed if its peer keeps running', async (t) => {
  const { agent, manager, driver, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await settle()
  driver.unit('web.1.1').exit({ code: 143, why: 'killed by SIGTERM' })
  await settle()
  clock.advance(500)
  await manager.until(() => manager.stateOf('web.1.1') === 'failed')
  t.match(manager.reportOf('web.1.1'), { message: 'killed by SIGTERM', exitCode: 143 })
})

t.test('no new session opens while the leave request is in flight', async (t) => {
  const { agent, manager, clock } = bench(t)
  await agent.start()
  await manager.until(() => manager.streams === 1)
  await settle()
  const gate = Promise.withResolvers<void>()
  manager.leaveGate = gate
  const stopped = agent.stop()
  for (let pause = 0; pause < 8; pause++) {
    await settle()
    clock.advance(100)
  }
  gate.resolve()
  await stopped
  t.equal(manager.hellos.length, 1)
})

t.test('stop finishes even if the disk is full and a unit hangs', async (t) => {
  const { agent, manager, driver, storage, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await settle()
  driver.stopGate = Promise.withResolvers<void>()
  storage.failure = new Error('disk full')
  t.ok(await stopsWithin(60_000, agent, clock))
})

t.test('stop gives up on a manager that does not listen, and on a unit that cannot be stopped', async (t) => {
  const { agent, manager, driver, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await settle()
  manager.leaveGate = Promise.withResolvers<void>()
  driver.stopErrors = 100
  let isStopped = false
  const stopped = agent.stop().then(() => {
    isStopped = true
  })
  for (let i = 0; i < 100 && !isStopped; i++) {
    await settle(3)
    clock.advance(100)
  }
  await stopped
  t.match(agent.tasks(), [
    { state: 'shutdown', message: 'the peer stopped; the task could not be stopped: the runtime does not answer' },
  ])
  t.equal(clock.pending, 0, 'no timer is left behind')
})

t.test('stop does not wait for a response once the quorum is gone', async (t) => {
  for (const gate of ['leaveGate', 'reportGate'] as const) {
    const { agent, manager, driver, clock } = bench(t)
    manager.first = complete([aTask('web.1.1')])
    await agent.start()
    await manager.until(() => manager.stateOf('web.1.1') === 'running')
    await settle()
    manager[gate] = Promise.withResolvers<void>()
    const last = new AbortController()
    const stopped = agent.stop({ quorumGone: last.signal })
    await settle()
    last.abort()
    await stopped
    t.ok(driver.calls.includes('stop web.1.1'), 'its tasks are stopped all the same')
    t.equal(clock.pending, 0)
  }
})

t.test('stop waits at most a second for a manager that accepts the leave request but not the final reports', async (t) => {
  const { agent, manager, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await settle()
  manager.reportGate = Promise.withResolvers<void>()
  const stopped = agent.stop()
  await manager.until(() => manager.stateOf('web.1.1') === 'shutdown')
  clock.advance(1_000)
  await settle()
  clock.advance(1_000) // a stall of our own process is not held against the manager
  await stopped
  t.equal(clock.pending, 0, 'no timer is left behind')
})

t.test('a node that was removed from the cluster stops its tasks and ends with the reason', async (t) => {
  const { agent, manager, driver, loseLeader } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  manager.openError = new SkeinError('ERR_SKEIN_REMOVED', 'removed', { node: 'n' })
  loseLeader()
  t.match(await agent.ended, { code: 'ERR_SKEIN_REMOVED' })
  t.equal(driver.running.size, 0)
})

t.test('logs returns the lines of a known task and refuses an unknown task', async (t) => {
  const { agent, manager } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  const lines: string[] = []
  for await (const { text } of agent.logs('web.1.1')) lines.push(text)
  t.same(lines, ['line of web.1.1'])
  t.throws(() => agent.logs('web.9.9'), { code: 'ERR_SKEIN_NOT_FOUND', detail: { kind: 'task', ref: 'web.9.9' } })
})

/** A driver that still has the logs of these tasks from before a restart. */
function driverWithLogs(ids: readonly string[]): FakeDriver & { readonly kept: () => Promise<ReadonlyMap<string, KeptLog>> } {
  const driver = new FakeDriver()
  const keptLog = (id: string): [string, KeptLog] => [
    id,
    {
      async *logs() {
        yield { stream: 'stdout', at: new Date(0), text: `old line of ${id}` }
      },
      remove: async () => void driver.calls.push(`remove lines of ${id}`),
    },
  ]
  return Object.assign(driver, { kept: async () => new Map(ids.map(keptLog)) })
}

async function firstLineOf(agent: Agent, task: string): Promise<string | undefined> {
  for await (const { text } of agent.logs(task)) return text
  return undefined
}

for (const memory of ['remembers', 'has lost'] as const) {
  t.test(`a restarted agent that ${memory} its tasks hands out old lines until the cluster forgets their task`, async (t) => {
    const { agent, manager, again } = bench(t)
    manager.first = complete([aTask('web.1.1'), aTask('web.1.2')])
    await agent.start()
    await manager.until(() => manager.stateOf('web.1.1') === 'running' && manager.stateOf('web.1.2') === 'running')
    await agent.stop()
    const driver = driverWithLogs(['web.1.0', 'web.1.1', 'web.1.2'])
    const next = again(driver, memory === 'remembers' ? {} : { storage: new MemoryStorage() })
    const ended = (id: string) => ({ ...aTask(id, 'shutdown'), ended: 'shutdown' as const })
    manager.first = undefined
    await next.start()
    if (memory === 'remembers') t.equal(await firstLineOf(next, 'web.1.1'), 'old line of web.1.1', 'also without a manager')
    await settle()
    t.same(driver.calls, [], 'nothing is removed before a manager says what is listed')
    manager.push(complete([ended('web.1.1')]))
    await settle(50)
    t.same([...driver.calls].sort(), ['remove lines of web.1.0', 'remove lines of web.1.2'])
    t.equal(await firstLineOf(next, 'web.1.1'), 'old line of web.1.1')
    manager.push(incremental(1, { remove: ['web.1.1'] }))
    await settle(20)
    t.ok(driver.calls.includes('remove lines of web.1.1'))
  })
}

t.test('the agent starts even if a driver cannot read old logs', async (t) => {
  const driver = Object.assign(new FakeDriver(), { kept: () => Promise.reject(new Error('the disk is gone')) })
  const { agent, manager } = bench(t, { drivers: [driver] })
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
})

t.test('following the log of a task that is being prepared yields its lines once it runs', async (t) => {
  const { agent, manager, driver } = bench(t)
  const gate = Promise.withResolvers<void>()
  driver.prepareGate = gate
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'preparing')
  for await (const line of agent.logs('web.1.1')) t.fail(`no line yet, but ${line.text}`)
  const followed = (async () => {
    for await (const { text } of agent.logs('web.1.1', { follow: true })) return text
    return undefined
  })()
  gate.resolve()
  t.equal(await followed, 'line of web.1.1')
})

t.test('the agent does not start if a driver fails to recover its units', async (t) => {
  const driver = new FakeDriver()
  driver.recover = async () => {
    throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', 'cannot use /data', { dir: '/data' })
  }
  const { agent } = bench(t, { drivers: [driver] })
  await t.rejects(agent.start(), { code: 'ERR_SKEIN_DIR_UNUSABLE' })
})

t.test('the agent runs a task on a real driver, from assignment to exit code', async (t) => {
  const functions = { work: async () => 3 }
  const { agent, manager } = bench(t, { drivers: [inlineDriver({ functions })] })
  manager.first = complete([aTask('web.1.1', 'running', 'inline')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'failed')
  t.equal(manager.reportOf('web.1.1')?.exitCode, 3)
})

t.test('two agents never run one attempt twice, however the first ended', async (t) => {
  const { agent, manager, driver, again } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  await agent.stop()
  t.equal(driver.running.size, 0)
  const next = again()
  await next.start()
  await manager.until(() => manager.hellos.length === 2)
  t.match(manager.hellos[1]?.reports, [{ id: 'web.1.1', state: 'shutdown' }], 'the final state is sent with the registration')
  await settle()
  t.equal(driver.calls.filter((call) => call === 'start web.1.1').length, 1)
  t.ok(driver.unit('web.1.1') instanceof FakeUnit)
})

t.test('a worker reports an orphaned task in a state that workers may report, also after a restart', async (t) => {
  const { agent, manager, again } = bench(t)
  manager.first = complete([{ ...aTask('web.1.1'), ended: 'orphaned' }])
  await agent.start()
  await settle()
  await agent.stop()
  await again().start()
  await manager.until(() => manager.hellos.length === 2)
  t.match(manager.hellos[1]?.reports, [{ id: 'web.1.1', state: 'shutdown' }])
})

t.test('the agent ends if a full disk prevents storing tasks', async (t) => {
  const { agent, manager, driver, storage } = bench(t)
  await agent.start()
  await manager.until(() => manager.hellos.length === 1)
  storage.failure = new Error('disk full')
  manager.push(incremental(1, { set: [aTask('web.1.1')] }))
  t.match(await agent.ended, { message: 'disk full' })
  t.same([driver.calls, manager.hellos.length], [[], 1])
})

const malformedExits: readonly (readonly [name: string, end: unknown, exitCode: number, message: RegExp])[] = [
  ['nothing', undefined, 1, /./],
  ['a null exit code', { code: null }, 1, /./],
  ['no number', { code: Number.NaN }, 1, /./],
  ['an error as the reason', { code: 3, why: new Error('out of memory') }, 3, /out of memory/],
  ['a huge reason', { code: 3, why: 'x'.repeat(5_000_000) }, 3, /^.{0,1000}$/],
]
for (const [name, end, exitCode, message] of malformedExits) {
  t.test(`a driver that reports an end of ${name} affects no other task and no later start`, async (t) => {
    const { agent, manager, driver, again } = bench(t)
    manager.first = complete([aTask('web.1.1')])
    await agent.start()
    await manager.until(() => manager.stateOf('web.1.1') === 'running')
    driver.unit('web.1.1').exit(end as UnitEnd)
    await manager.until(() => manager.stateOf('web.1.1') === 'failed')
    t.match(manager.reportOf('web.1.1'), { exitCode, message })
    await agent.stop({ drain: 'leave-tasks' })
    await again().start()
  })
}

t.test('a stopping agent does not wait forever for a driver to remove a unit or to close', async (t) => {
  const { agent, manager, driver, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  await agent.start()
  await manager.until(() => manager.stateOf('web.1.1') === 'running')
  driver.unit('web.1.1').remove = () => new Promise(() => undefined)
  driver.close = () => new Promise(() => undefined)
  manager.push(incremental(1, { remove: ['web.1.1'] }))
  await settle()
  const stopped = agent.stop()
  for (let seconds = 0; seconds < 30; seconds++) {
    await settle()
    clock.advance(1_000)
  }
  await stopped
})

t.test('a task that starts on a full disk is stopped with its agent, even if that takes two attempts', async (t) => {
  const { agent, manager, driver, storage, clock } = bench(t)
  manager.first = complete([aTask('web.1.1')])
  const start = FakeUnit.prototype.start
  t.teardown(() => {
    FakeUnit.prototype.start = start
  })
  FakeUnit.prototype.start = async function (this: FakeUnit) {
    storage.failure = new Error('disk full')
    driver.stopErrors = 1
    await start.call(this)
  }
  await agent.start()
  await agent.ended
  await stopsWithin(60_000, agent, clock)
  t.equal(driver.running.size, 0)
})

t.test('a task whose assignment is stored only after the agent has begun to stop does not start', async (t) => {
  const { agent, manager, driver, storage } = bench(t)
  manager.first = complete([aTask('web.1.1'), aTask('web.3.1')])
  await agent.start()
  await manager.until(() => ['web.1.1', 'web.3.1'].every((id) => manager.stateOf(id) === 'running'))
  await settle()
  const written = Promise.withResolvers<void>()
  storage.gate = written
  manager.push(incremental(1, { set: [aTask('web.2.1')] }))
  await settle()
  storage.gate = undefined
  storage.failure = new Error('disk full')
  driver.unit('web.1.1').exit({ code: 1 })
  await agent.ended
  storage.failure = undefined
  const halted = Promise.withResolvers<void>()
  driver.stopGate = halted
  const stopped = agent.stop()
  await settle()
  written.resolve()
  await settle()
  t.notOk(driver.calls.includes('start web.2.1'))
  halted.resolve()
  await stopped
})

t.test('a task starts only after the stopping task whose data it takes over has ended', async (t) => {
  const mounting = (id: string, desired: DesiredState, more: Partial<VolumeMount> = {}): AssignedTask => {
    const [task, [service = '', slot]] = [aTask(id, desired), id.split('.')]
    const mounts = [{ type: 'volume', source: 'data', target: '/data', ...more } as const]
    return { ...task, service, slot: Number(slot), spec: { ...task.spec, mounts } }
  }
  // `db.1.1` runs with the volume `data`. It gets the state `desired` as the task `next` is assigned. `waits` says whether `next`
  // must wait until `db.1.1` has stopped.
  for (const [title, desired, next, waits] of [
    ['the same slot', 'shutdown', mounting('db.1.2', 'running'), true],
    ['a renamed service', 'remove', mounting('pg.1.1', 'running'), true],
    ['another replica', 'shutdown', mounting('db.2.1', 'running'), false],
    ['another volume', 'shutdown', mounting('db.1.2', 'running', { source: 'other' }), false],
    ['a reader', 'shutdown', mounting('db.1.2', 'running', { readOnly: true }), false],
    ['start-first', 'running', mounting('db.1.2', 'running'), false],
  ] as const) {
    const { agent, manager, driver } = bench(t)
    const stopped = Promise.withResolvers<void>()
    driver.stopGate = stopped
    manager.first = complete([mounting('db.1.1', 'running')])
    await agent.start()
    await manager.until(() => manager.stateOf('db.1.1') === 'running')
    manager.push(incremental(1, { set: [next, mounting('db.1.1', desired)] }))
    await manager.until(() => ['starting', 'running'].includes(manager.stateOf(next.id) ?? ''))
    await settle()
    t.equal(driver.calls.includes(`start ${next.id}`), !waits, title)
    stopped.resolve()
    await manager.until(() => manager.stateOf(next.id) === 'running')
  }
})

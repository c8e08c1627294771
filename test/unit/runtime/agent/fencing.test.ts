/**
 * Tests self-fencing: a node stops a task once it has had no contact with a confirmed leader for the task's `selfFenceAfterMs`.
 * The cluster can then replace the task without two instances running at once. In a heartbeat response, `ledAgoMs` is how long
 * ago a majority confirmed that leader.
 *
 * `bench` builds an agent with a fake leader, a fake driver and a manual clock. `manager.first` is the initial task list,
 * `manager.hellos` lists the attempts to open a session, and `again()` builds a restarted agent.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { momentOf } from '../../../../lib/base/moment.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { AssignedTask } from '../../../../lib/protocol/contract/peers/session.js'
import { decideFencing, Fence, type FencedTask } from '../../../../lib/runtime/agent/fence.js'
import { SetClock } from '../../base/set-clock.js'
import { type Bench, bench } from './bench.js'
import { aTask, complete, FakeUnit, incremental, settle } from './fakes.js'

const afterMs = 10_000

/** Simulates a suspended machine: the monotonic clock and the timers pause, and the wall clock continues. */
class SuspendedClock extends SetClock {
  suspend(forMs: number): void {
    this.aheadMs += forMs
  }
}

function selfFencing(task: AssignedTask, selfFenceAfterMs = afterMs): AssignedTask {
  return { ...task, spec: { ...task.spec, selfFenceAfterMs } }
}

/** Advances the clock in steps, and lets pending work run. */
async function pass({ clock }: Pick<Bench, 'clock'>, ms: number, stepMs = 250): Promise<void> {
  for (let passed = 0; passed < ms; passed += stepMs) {
    clock.advance(Math.min(stepMs, ms - passed))
    await settle(5)
  }
}

/** Starts a self-fencing task, `web.1.1`, and an ordinary task, `web.2.1`. */
async function startWithTwoTasks(t: Parameters<typeof bench>[0], more: Parameters<typeof bench>[1] = {}): Promise<Bench> {
  const b = bench(t, more)
  b.manager.ledAgoMs = 0
  b.manager.first = complete([selfFencing(aTask('web.1.1')), aTask('web.2.1')])
  await b.agent.start()
  await b.manager.until(() => ['web.1.1', 'web.2.1'].every((id) => b.manager.stateOf(id) === 'running'))
  return b
}

const unreachable = new SkeinError('ERR_SKEIN_UNREACHABLE', 'nobody there', { address: 'm:1' })

function cutOff(b: Bench): void {
  b.connectError = unreachable
  b.manager.beatError = unreachable
  b.manager.openError = unreachable
}

const isRunning = ({ driver }: Bench, id: string): boolean => [...driver.running].some(({ task }) => task === id)

t.test('a task is due when the last confirmed contact reaches its limit on either clock', async (t) => {
  const tasks: FencedTask[] = [
    { id: 'a', afterMs: 5_000 },
    { id: 'b', afterMs: 20_000 },
  ]
  const contact = { nowMs: 1_000, wallMs: 50_000 }
  // Columns: the monotonic time, the wall time, the tasks that must stop now, and the time until the next deadline.
  for (const [nowMs, wallMs, due, nextMs] of [
    [1_000, 50_000, [], 5_000],
    [5_999, 54_999, [], 1],
    [6_000, 55_000, ['a'], 15_000],
    [1_100, 3_650_000, ['a', 'b'], undefined], // it slept for an hour
    [6_000, 10_000, ['a'], 15_000], // its wall clock was set back
    [21_000, 70_000, ['a', 'b'], undefined],
  ] as const) {
    const ruling = decideFencing(tasks, contact, { nowMs, wallMs })
    t.same(
      ruling.due.map(({ id }) => id),
      due,
      `at ${nowMs}, wall ${wallMs}`,
    )
    t.equal(ruling.nextMs, nextMs)
  }
  t.equal(decideFencing(tasks, undefined, contact).due.length, 2, 'without any contact nothing may run')
  t.same(decideFencing([], undefined, contact), { due: [], nextMs: undefined })
})

t.test('the rule never lets a task run past its deadline, and never schedules a check after it', async () => {
  const ms = fc.integer({ min: 0, max: 100_000 })
  await fc.assert(
    fc.property(fc.array(ms), ms, ms, (times, silentMs, wallMs) => {
      const tasks = times.map((each, at) => ({ id: `${at}`, afterMs: each + 1 }))
      const { due, nextMs } = decideFencing(tasks, { nowMs: 7, wallMs: 7 }, { nowMs: 7 + silentMs, wallMs: 7 + wallMs })
      const left = tasks.filter((task) => !due.includes(task))
      const since = Math.max(silentMs, wallMs)
      return (
        left.every((task) => since + (nextMs ?? Number.NaN) <= task.afterMs) &&
        due.every((task) => task.afterMs <= since) &&
        (left.length === 0) === (nextMs === undefined)
      )
    }),
  )
})

t.test('no task is stopped while a confirmed leader answers heartbeats', async (t) => {
  const b = await startWithTwoTasks(t)
  await pass(b, 60_000)
  t.ok(isRunning(b, 'web.1.1') && isRunning(b, 'web.2.1'))
})

t.test('a partitioned worker stops only self-fencing tasks, counting from the last answered heartbeat', async (t) => {
  const b = await startWithTwoTasks(t)
  await pass(b, 3_000)
  const { beats } = b.manager
  cutOff(b)
  const before = beats.length
  // The last answered beat was sent within the last second.
  await pass(b, afterMs - 1_250)
  t.ok(isRunning(b, 'web.1.1'), 'not before its time')
  await pass(b, 1_500)
  t.notOk(isRunning(b, 'web.1.1'), 'and not after it')
  t.ok(beats.length > before, 'failed heartbeats do not count as contact')
  await pass(b, 120_000)
  t.ok(isRunning(b, 'web.2.1'))
  t.equal(b.driver.calls.filter((call) => call === 'start web.1.1').length, 1)
})

t.test('a reconnecting worker reports the fenced task before it is ready, and does not run it again', async (t) => {
  const b = await startWithTwoTasks(t)
  cutOff(b)
  await pass(b, 2 * afterMs)
  b.connectError = undefined
  b.manager.beatError = undefined
  b.manager.openError = undefined
  const sessions = b.manager.hellos.length
  await pass(b, 5_000)
  t.ok(b.manager.hellos.length > sessions)
  t.match(
    b.manager.hellos.at(-1)?.reports.find(({ id }) => id === 'web.1.1'),
    { state: 'shutdown', message: 'fenced: no manager for 10 s', exitCode: 143 },
  )
  b.manager.push(incremental(1, { set: [selfFencing(aTask('web.1.1'))] }))
  await pass(b, 5_000)
  t.same(
    [...b.driver.running].map(({ task }) => task),
    ['web.2.1'],
  )
})

t.test('answers from a leader that cannot confirm its leadership do not extend the deadline', async (t) => {
  const b = await startWithTwoTasks(t)
  // The leader keeps answering, but has not reached a majority since the start of this loop.
  for (let agoMs = 0; agoMs < afterMs; agoMs += 250) {
    b.manager.ledAgoMs = agoMs
    t.ok(isRunning(b, 'web.1.1'), `${agoMs}`)
    await pass(b, 250)
  }
  await pass(b, 250)
  t.notOk(isRunning(b, 'web.1.1'))
  t.ok(isRunning(b, 'web.2.1'))
  t.equal(b.manager.hellos.length, 1, 'in the same session')
})

t.test('answers without ledAgoMs do not extend the deadline', async (t) => {
  const b = await startWithTwoTasks(t)
  b.manager.ledAgoMs = undefined
  await pass(b, afterMs + 1_000)
  t.notOk(isRunning(b, 'web.1.1'))
})

t.test('a machine that slept past the deadline stops the task on waking, before it accepts any answer', async (t) => {
  const clock = new SuspendedClock()
  const b = await startWithTwoTasks(t, { clock })
  await pass({ clock }, 2_000)
  clock.suspend(3_600_000)
  // The next timer to fire may be that of a beat, whose answer comes at once.
  await pass({ clock }, 250)
  t.notOk(isRunning(b, 'web.1.1'))
  t.ok(isRunning(b, 'web.2.1'))
})

t.test('an answer after a sleep does not save an overdue task', async (t) => {
  const clock = new SuspendedClock()
  const left = new Map<string, FencedTask>()
  const fence = new Fence({ clock, tasks: () => left.values(), stop: (id) => void left.delete(id) })
  // The arguments are the time at which the heartbeat was sent, and the response's `ledAgoMs`.
  fence.confirmContact(momentOf(clock), 0)
  left.set('a', { id: 'a', afterMs })
  clock.suspend(afterMs - 1)
  fence.confirmContact(momentOf(clock), 0)
  t.equal(left.size, 1, 'a suspension just under the limit stops nothing')
  clock.suspend(afterMs)
  fence.confirmContact(momentOf(clock), 0)
  t.equal(left.size, 0, 'the task is stopped without waiting for a timer')
  t.equal(clock.pending, 0)
})

t.test('a late answer to an older request does not shorten the deadline', async (t) => {
  const clock = new ManualClock()
  const left = new Map<string, FencedTask>()
  const fence = new Fence({ clock, tasks: () => left.values(), stop: (id) => void left.delete(id) })
  clock.advance(5_000)
  fence.confirmContact(momentOf(clock), 0)
  left.set('a', { id: 'a', afterMs })
  fence.confirmContact(momentOf(clock), 4_000)
  clock.advance(afterMs - 1)
  t.equal(left.size, 1)
  clock.advance(1)
  t.equal(left.size, 0)
})

t.test('an answer in flight during a sleep counts from the time of its request', async (t) => {
  const clock = new SuspendedClock()
  const b = await startWithTwoTasks(t, { clock })
  await pass({ clock }, 2_000)
  clock.suspend(afterMs - 2_000)
  await pass({ clock }, 250)
  t.ok(isRunning(b, 'web.1.1'), 'a short sleep does not stop the task')
  await pass({ clock }, 30_000)
  t.ok(isRunning(b, 'web.1.1'), 'and beats go on')
})

t.test('a task that has not started by its deadline never starts', async (t) => {
  const b = bench(t)
  b.manager.ledAgoMs = 0
  b.manager.first = complete([selfFencing(aTask('web.1.1', 'ready'))])
  await b.agent.start()
  await b.manager.until(() => b.manager.stateOf('web.1.1') === 'ready')
  cutOff(b)
  await pass(b, afterMs + 1_000)
  t.match(
    b.agent.tasks().find(({ id }) => id === 'web.1.1'),
    { state: 'shutdown', message: 'fenced: no manager for 10 s' },
  )
  t.notOk(b.driver.calls.includes('start web.1.1'))
})

t.test('stopping with leave-tasks still stops self-fencing tasks', async (t) => {
  const b = await startWithTwoTasks(t)
  await b.agent.stop({ drain: 'leave-tasks' })
  t.notOk(isRunning(b, 'web.1.1'))
  t.ok(isRunning(b, 'web.2.1'))
})

t.test('after a crash, pending and running self-fencing tasks are stopped before any manager is found', async (t) => {
  const crashed = bench(t)
  crashed.manager.ledAgoMs = 0
  crashed.manager.first = complete([selfFencing(aTask('web.1.1')), selfFencing(aTask('web.3.1', 'ready')), aTask('web.2.1')])
  await crashed.agent.start()
  await crashed.manager.until(
    () => crashed.manager.stateOf('web.3.1') === 'ready' && crashed.manager.stateOf('web.2.1') === 'running',
  )
  // The same disk, and units that outlived the process that started them.
  for (const id of ['web.1.1', 'web.2.1']) {
    const unit = new FakeUnit(crashed.driver, id)
    await unit.start()
    crashed.driver.recoverable.set(id, unit)
  }
  crashed.connectError = unreachable
  const again = crashed.again()
  await again.start()
  await settle()
  const states = new Map(again.tasks().map(({ id, state, message }) => [id, `${state}: ${message}`]))
  const message = 'shutdown: fenced: no manager since the peer started'
  t.same([states.get('web.1.1'), states.get('web.3.1'), states.get('web.2.1')], [message, message, 'running: started'])
})

t.test('a stopping peer leaves first, so that it gets no replacement tasks, and then reports the ended tasks', async (t) => {
  const b = await startWithTwoTasks(t)
  const order: string[] = []
  const { leave } = b.manager
  b.manager.leave = async (...args) => {
    order.push(`leave, web.1.1 is ${b.manager.stateOf('web.1.1')}, web.2.1 is ${b.manager.stateOf('web.2.1')}`)
    return leave.apply(b.manager, args)
  }
  await b.agent.stop()
  t.same(order, ['leave, web.1.1 is running, web.2.1 is running'])
  t.equal(b.manager.stateOf('web.1.1'), 'shutdown')
  t.equal(b.manager.reportOf('web.1.1')?.message, 'the peer stopped')
})

t.test('a failed stop is retried, and the task is never reported as ended while it runs', async (t) => {
  const b = await startWithTwoTasks(t)
  b.driver.stopErrors = 3
  cutOff(b)
  await pass(b, afterMs + 500)
  t.ok(isRunning(b, 'web.1.1'))
  t.equal(b.agent.tasks().find(({ id }) => id === 'web.1.1')?.state, 'running')
  await pass(b, 60_000)
  t.notOk(isRunning(b, 'web.1.1'))
  t.equal(b.agent.tasks().find(({ id }) => id === 'web.1.1')?.state, 'shutdown')
})

t.test('no timer remains when no self-fencing task remains', async (t) => {
  const b = await startWithTwoTasks(t)
  b.manager.push(incremental(1, { set: [selfFencing(aTask('web.1.1', 'shutdown'))] }))
  await b.manager.until(() => b.manager.stateOf('web.1.1') === 'shutdown')
  await pass(b, 1_000)
  const timersWithoutFence = b.clock.pending
  b.manager.push(incremental(2, { set: [selfFencing(aTask('web.1.2'))] }))
  await b.manager.until(() => b.manager.stateOf('web.1.2') === 'running')
  t.equal(b.clock.pending, timersWithoutFence + 1)
  b.driver.unit('web.1.2').exit({ code: 0 })
  await b.manager.until(() => b.manager.stateOf('web.1.2') === 'complete')
  await pass(b, 1_000)
  t.equal(b.clock.pending, timersWithoutFence)
})

t.test('a stuck task is not reported as ended at shutdown, even if the cluster had asked to stop it', async (t) => {
  const b = await startWithTwoTasks(t)
  b.driver.stopErrors = 1_000
  b.manager.push(incremental(1, { set: [{ ...selfFencing(aTask('web.1.1')), desired: 'shutdown' }] }))
  await settle()
  let isStopped = false
  void b.agent.stop().then(() => {
    isStopped = true
  })
  while (!isStopped) await pass(b, 1_000)
  t.ok(isRunning(b, 'web.1.1'))
  t.equal(b.manager.stateOf('web.1.1'), 'running')
})

t.test('a task is fenced in time even if the disk stalls as it starts', async (t) => {
  const b = bench(t)
  b.manager.ledAgoMs = 0
  b.manager.first = complete([selfFencing(aTask('web.1.1'))])
  const released = Promise.withResolvers<void>()
  t.teardown(() => released.resolve())
  const start = FakeUnit.prototype.start
  t.teardown(() => {
    FakeUnit.prototype.start = start
  })
  FakeUnit.prototype.start = async function (this: FakeUnit) {
    b.storage.gate = released
    await start.call(this)
  }
  await b.agent.start()
  while (!b.driver.calls.includes('start web.1.1')) await settle()
  cutOff(b)
  await pass(b, afterMs + 1_000)
  t.ok(b.driver.calls.includes('stop web.1.1'))
})

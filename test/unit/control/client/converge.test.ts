/**
 * Tests how a client waits for a service to converge, which means that all its replicas run the current spec, and the errors when
 * it does not. The phase is `rolling` until they all run, `verifying` while they must stay up for `monitorMs`, then `converged`.
 *
 * A fake RPC caller supplies the service and its tasks. A task is one attempt (`generation`) to run a replica (`slot`). It is
 * `current` if it has the current spec, `away` if its node is down, and `exhausted` if it has no restart attempts left. A
 * response is `stale` if its manager has no quorum.
 */
import t from 'tap'
import type { Clock } from '../../../../lib/base/clock.js'
import { progressOf } from '../../../../lib/control/client/follow/converge.js'
import { followGoals } from '../../../../lib/control/client/follow/follow.js'
import { notConvergedText } from '../../../../lib/control/client/follow/progress.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import type { FollowOptions } from '../../../../lib/protocol/contract/watch.js'

function converge(caller: ControlCaller, clock: Clock, service: string, o?: FollowOptions) {
  return progressOf(followGoals(caller, clock, [{ type: 'converged', service }], o))
}

t.test('converge closes its watch, even with a change in flight', async (t) => {
  let ended = 0
  const caller = {
    call: async (method: string) =>
      method === 'services.get'
        ? { id: 's', name: 'web', spec: { task: {} }, desired: 1, specVersion: 1 }
        : { items: [{ name: 'web.1', slot: 1, why: '', exhausted: true, specVersion: 1 }] },
    async *stream(method: string) {
      if (method === 'logs') return
      try {
        for (;;) yield { type: 'mark' }
      } finally {
        ended++
      }
    },
  } as unknown as ControlCaller
  await t.rejects(converge(caller, new ManualClock(), 'web', {}).next(), { code: 'ERR_SKEIN_TASKS_EXHAUSTED' })
  t.equal(ended, 1)
})

t.test('a replica on a down node does not count as running', async (t) => {
  const task = { name: 'web.1', slot: 1, why: '', specVersion: 1, current: true, observed: 'running', desired: 'running' }
  for (const away of [false, true]) {
    const caller = {
      call: async (method: string) =>
        method === 'services.get'
          ? { id: 's', name: 'web', spec: { task: {} }, desired: 1, specVersion: 1 }
          : { items: [{ ...task, away }] },
      async *stream() {},
    } as unknown as ControlCaller
    const steps = converge(caller, new ManualClock(), 'web', {})
    t.match((await steps.next()).value, { running: away ? 0 : 1, phase: away ? 'rolling' : 'verifying' })
    await steps.return(undefined)
  }
})

t.test('a task that starts between reading the service and listing its tasks has not yet passed its port check', async (t) => {
  const task = { name: 'web.1', slot: 1, why: '', specVersion: 1, current: true, observed: 'running', desired: 'running' }
  // The leader checks that a service with routes accepts connections. With `running: 0`, the service was read before its task
  // started, so it cannot show the result of that check yet.
  for (const running of [0, 1]) {
    const service = { id: 's', name: 'web', spec: { routes: [{ host: 'web.test' }] }, desired: 1, specVersion: 1, running }
    const caller = {
      call: async (method: string) => (method === 'services.get' ? service : { items: [task] }),
      async *stream() {},
    } as unknown as ControlCaller
    const steps = converge(caller, new ManualClock(), 'web', { monitorMs: 0 })
    t.match((await steps.next()).value, { phase: running === 0 ? 'verifying' : 'converged' })
    await steps.return(undefined)
  }
})

t.test('a stale response does not count as convergence', async (t) => {
  const task = {
    name: 'web.1',
    slot: 1,
    why: '',
    specVersion: 1,
    current: true,
    observed: 'running',
    desired: 'running',
    updatedAt: new Date(0),
    away: false,
  }
  for (const stale of [false, true]) {
    const caller = {
      call: async (method: string) =>
        method === 'services.get'
          ? { id: 's', name: 'web', spec: { task: {} }, desired: 1, specVersion: 1 }
          : { items: [task], stale },
      async *stream() {},
    } as unknown as ControlCaller
    const clock = new ManualClock()
    const steps = converge(caller, clock, 'web', { deadlineMs: 3_000 })
    await steps.next()
    const end = steps.next().then(
      ({ value }) => value.phase,
      (error: unknown) => error,
    )
    for (let passedMs = 0; passedMs < 3_000; passedMs += 500) {
      await new Promise((resolve) => setImmediate(resolve))
      clock.advance(500)
    }
    const result = await end
    if (stale) t.match(result, { code: 'ERR_SKEIN_NOT_CONVERGED', message: /no majority confirms/ })
    else t.equal(result, 'converged')
  }
})

t.test('a crash-looping service reports its last failure and where to find the logs', async (t) => {
  const task = {
    name: 'web.1',
    slot: 1,
    specVersion: 2,
    current: true,
    desired: 'running',
    away: false,
    updatedAt: new Date(2_000),
  }
  const items = [
    { ...task, id: 's.1.1', generation: 1, specVersion: 1, observed: 'failed', why: 'of the version before' },
    { ...task, id: 's.2.1', slot: 2, generation: 1, specVersion: 1, current: false, observed: 'running', why: 'started' },
    { ...task, id: 's.1.2', generation: 2, observed: 'failed', why: 'exited with code 3' },
    { ...task, id: 's.1.3', generation: 3, observed: 'ready', why: 'prepared', updatedAt: new Date(3_000) },
  ]
  const caller = {
    call: async (method: string) =>
      method === 'services.get' ? { id: 's', name: 'web', spec: { task: {} }, desired: 2, specVersion: 2 } : { items },
    async *stream() {},
  } as unknown as ControlCaller
  const clock = new ManualClock()
  const steps = converge(caller, clock, 'web', { deadlineMs: 1_000 })
  await steps.next()
  const end = t.rejects(steps.next(), {
    code: 'ERR_SKEIN_NOT_CONVERGED',
    message:
      'web: 0 of 2 tasks are running and up to date after 1000 ms, with 1 still on the previous version; web.1 failed: exited with code 3 (skein task logs s.1.2)',
  })
  await new Promise((resolve) => setImmediate(resolve))
  clock.advance(1_000)
  await end
})

t.test('the error gives a reason once, and mentions logs only for a task that started', async (t) => {
  const task = {
    id: 's.1.1',
    name: 'web.1',
    slot: 1,
    generation: 1,
    specVersion: 1,
    current: true,
    desired: 'running',
    away: false,
  }
  const lastLine = async (more: object): Promise<unknown> => {
    const items = [{ ...task, updatedAt: new Date(0), ...more }]
    const caller = {
      call: async (method: string) =>
        method === 'services.get' ? { id: 's', name: 'web', spec: { task: {} }, desired: 1, specVersion: 1 } : { items },
      async *stream() {},
    } as unknown as ControlCaller
    const clock = new ManualClock()
    const steps = converge(caller, clock, 'web', { deadlineMs: 1_000 })
    await steps.next()
    const end = steps.next().catch((error: Error) => error.message)
    await new Promise((resolve) => setImmediate(resolve))
    clock.advance(1_000)
    return await end
  }
  const before = 'web: 0 of 1 tasks are running and up to date after 1000 ms; web.1'
  t.equal(await lastLine({ observed: 'rejected', why: 'no such command' }), `${before} cannot start: no such command`)
  t.equal(await lastLine({ observed: 'starting', why: 'starting' }), `${before} is still starting`)
  t.equal(await lastLine({ observed: 'failed', why: 'exit code 1' }), `${before} failed: exit code 1 (skein task logs s.1.1)`)
})

t.test('the error says why a prepared successor waits', async (t) => {
  const task = { name: 'db.1', slot: 1, why: 'prepared', away: false, updatedAt: new Date(0) }
  const tasks = [
    { ...task, generation: 1, specVersion: 1, current: false, observed: 'running', desired: 'running' },
    { ...task, generation: 2, specVersion: 2, current: true, observed: 'ready', desired: 'ready' },
  ]
  const service = { name: 'db', spec: { task: {} }, specVersion: 2, rollout: { reason: 'waits for the member db.2' } }
  const text = notConvergedText(service as never, tasks as never, { running: 0, desired: 1 } as never, 1_000, false)
  t.match(text, /previous version; waits for the member db\.2$/)
})

t.test('a task that came back with its node counts, though its replacement has ended', async (t) => {
  const task = { name: 'web.1', slot: 1, why: '', specVersion: 1, current: true, away: false }
  const items = [
    { ...task, generation: 1, observed: 'running', desired: 'running' },
    { ...task, generation: 2, observed: 'shutdown', desired: 'shutdown' },
  ]
  const caller = {
    call: async (method: string) =>
      method === 'services.get' ? { id: 's', name: 'web', spec: { task: {} }, desired: 1, specVersion: 1 } : { items },
    async *stream() {},
  } as unknown as ControlCaller
  const steps = converge(caller, new ManualClock(), 'web', { monitorMs: 0 })
  t.match((await steps.next()).value, { phase: 'converged', running: 1 })
})

t.test('converge accepts a timeout above the limit for calls', async (t) => {
  const deadlines: number[] = []
  const caller = {
    async call(_method: string, _params: unknown, { deadlineMs }: CallHead) {
      deadlines.push(deadlineMs)
      throw new Error('enough')
    },
    async *stream() {},
  } as unknown as ControlCaller
  await t.rejects(converge(caller, new ManualClock(), 'web', { deadlineMs: 7_200_000 }).next(), { message: 'enough' })
  t.same(deadlines, [3_600_000])
})

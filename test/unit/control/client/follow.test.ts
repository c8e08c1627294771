/**
 * Tests `followGoals`, with which a client waits until a service has converged or is removed, or a node is drained.
 *
 * `FakeTables` stands in for the manager. Its `pass(ms)` signals a change and advances a manual clock, and `listsForMs` is how
 * long listing the tasks takes. `taskOf(service, slot)` makes a running task on the node w1.
 */
import t from 'tap'
import { followGoals } from '../../../../lib/control/client/follow/follow.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Followed, FollowOptions, Goal } from '../../../../lib/protocol/contract/watch.js'
import { FakeTables, serviceOf, taskOf } from './tables.js'

const converged = (service: string): Goal => ({ type: 'converged', service })

/** Follows goals in the background and appends results to `messages`: `web reached`, `bad failed ERR_…`. */
function followInBackground(tables: FakeTables, goals: readonly Goal[], o?: FollowOptions) {
  const messages: string[] = []
  const all: Followed[] = []
  const ended = (async () => {
    for await (const followed of followGoals(tables, tables.clock, goals, o)) {
      all.push(followed)
      const { goal, state } = followed
      if (state === 'under way') continue
      const code = state === 'failed' ? ` ${String((followed.error as { code?: unknown }).code)}` : ''
      messages.push(`${goal.type === 'drained' ? goal.node : goal.service} ${state}${code}`)
    }
    messages.push('end')
  })()
  ended.catch(() => undefined)
  return { messages, all, ended }
}

t.test('several services are followed over one watch, and a failure hides none of the others', async (t) => {
  const tables = new FakeTables()
  tables.services = [serviceOf('web'), serviceOf('bad'), serviceOf('slow')]
  tables.tasks = [
    taskOf('web', 1),
    taskOf('bad', 1, { observed: 'failed', exhausted: true }),
    taskOf('slow', 1, { observed: 'starting' }),
  ]
  const { messages } = followInBackground(tables, ['web', 'bad', 'slow', 'gone'].map(converged))
  await tables.pass(0)
  t.equal(tables.watches, 1)
  t.same(messages, ['web reached', 'bad failed ERR_SKEIN_TASKS_EXHAUSTED', 'gone failed ERR_SKEIN_NOT_FOUND'])
  tables.tasks = tables.tasks.map((task) => (task.serviceName === 'slow' ? taskOf('slow', 1) : task))
  await tables.pass(0)
  t.same(messages.slice(3), ['slow reached', 'end'])
  t.equal(tables.watches, 0)
  t.equal(tables.clock.pending, 0)
})

t.test('a service counts as converged once its tasks have run for the monitor period of a rolling update', async (t) => {
  // The monitor period, for which a task must stay up, is 5 s by default.
  const tables = new FakeTables()
  tables.services = [serviceOf('web')]
  tables.tasks = [taskOf('web', 1, { updatedAt: new Date(tables.clock.wallMs()) })]
  const { messages } = followInBackground(tables, [converged('web')])
  await tables.pass(2_000)
  tables.tasks = [taskOf('web', 1, { observed: 'failed' })]
  await tables.pass(1_000)
  tables.tasks = [taskOf('web', 1, { generation: 2, updatedAt: new Date(tables.clock.wallMs()) })]
  await tables.pass(4_900)
  t.same(messages, [], 'a version that dies after 2 s is no success')
  await tables.pass(100)
  await tables.pass(0)
  t.same(messages, ['web reached', 'end'])
})

t.test('a removal is complete when the last process has ended', async (t) => {
  const tables = new FakeTables()
  // A new service has reused the name.
  tables.services = [serviceOf('web', { id: 'id-new' })]
  tables.tasks = [taskOf('web', 1, { desired: 'remove' }), taskOf('web', 1, { service: 'id-new' })]
  const { messages, all } = followInBackground(tables, [{ type: 'removed', service: 'id-web' }])
  await tables.pass(90_000)
  t.same(messages, [], 'a process that takes its time to stop is waited for')
  t.match(all.at(-1), { progress: { ending: [{ name: 'web.1', node: 'w1', state: 'running' }] } })
  tables.tasks = tables.tasks.slice(1)
  await tables.pass(0)
  t.same(messages, ['id-web reached', 'end'])
})

t.test('a node is drained when nothing runs on it; tasks of a node that is down are named and not waited for', async (t) => {
  const tables = new FakeTables()
  const w1 = { id: 'id-w1', name: 'w1', state: 'ready', availability: 'drain' } as const
  tables.nodes = [w1, { id: 'id-w2', name: 'w2', state: 'down', availability: 'drain' }]
  tables.tasks = [taskOf('web', 1), taskOf('web', 2, { node: 'id-w2', nodeName: 'w2' })]
  const { messages, all } = followInBackground(tables, [
    { type: 'drained', node: 'w1' },
    { type: 'drained', node: 'w2' },
  ])
  await tables.pass(0)
  t.same(messages, ['w2 reached'])
  t.match(all.at(-1), { progress: { away: [{ name: 'web.2', node: 'w2' }] } })
  tables.nodes = [{ ...w1, availability: 'active' }]
  await tables.pass(0)
  t.same(messages, ['w2 reached', 'w1 failed ERR_SKEIN_PRECONDITION', 'end'], 'the node was activated again')
})

t.test('without a timeout, follow waits until a minute passes without progress', async (t) => {
  const tables = new FakeTables()
  tables.services = [serviceOf('web', { desired: 3 })]
  const { messages, all } = followInBackground(tables, [converged('web')])
  for (let slot = 1; slot <= 2; slot++) {
    await tables.pass(50_000)
    tables.tasks = [...tables.tasks, taskOf('web', slot)]
    await tables.pass(0)
  }
  await tables.pass(59_000)
  t.same(messages, [])
  await tables.pass(1_000)
  await tables.pass(0)
  t.same(messages, ['web failed ERR_SKEIN_NOT_CONVERGED', 'end'])
  t.match(all.at(-1), { error: { message: /^web: 2 of 3 tasks are running and up to date after 160000 ms/ } })
})

t.test('an aborted wait rejects at once, and leaves no watch and no timer', async (t) => {
  const tables = new FakeTables()
  tables.services = [serviceOf('web')]
  const stop = new AbortController()
  const { ended } = followInBackground(tables, [converged('web')], { signal: stop.signal })
  await tables.pass(0)
  stop.abort()
  await t.rejects(ended, { code: 'ERR_SKEIN_ABORTED' })
  await tables.pass(0)
  t.same([tables.watches, tables.clock.pending], [0, 0])
})

t.test('the pause after a slow poll does not delay the timeout', async (t) => {
  const tables = new FakeTables()
  tables.services = [serviceOf('web')]
  tables.tasks = [taskOf('web', 1, { observed: 'starting' })]
  tables.listsForMs = 2_000
  const beganMs = tables.clock.now()
  const { messages } = followInBackground(tables, [converged('web')], { deadlineMs: 8_000 })
  while (messages.length < 2) await tables.pass(100)
  t.same(messages, ['web failed ERR_SKEIN_NOT_CONVERGED', 'end'])
  t.ok(tables.clock.now() - beganMs <= 10_000, `after ${tables.clock.now() - beganMs} ms`)
})

t.test('an image pull extends the wait only while it makes progress', async (t) => {
  const tables = new FakeTables()
  tables.services = [serviceOf('web')]
  const { messages } = followInBackground(tables, [converged('web')])
  for (const megabytes of [1, 2, 3]) {
    tables.tasks = [taskOf('web', 1, { observed: 'preparing', why: `pulling web: ${megabytes} MB` })]
    await tables.pass(40_000)
  }
  t.same(messages, [])
  await tables.pass(30_000)
  t.same(messages, ['web failed ERR_SKEIN_NOT_CONVERGED', 'end'])
})

t.test('a rollout whose task waits for its data does not extend the wait, and the error gives the remedy', async (t) => {
  const tables = new FakeTables()
  const rollout = { phase: 'updating', specVersion: 1 } as NonNullable<Service['rollout']>
  tables.services = [{ ...serviceOf('db'), rollout }]
  tables.tasks = [taskOf('db', 1, { observed: 'preparing' })]
  const { messages, all } = followInBackground(tables, [converged('db')])
  for (let second = 0; second < 90; second++) await tables.pass(1_000)
  t.same(messages, [])
  tables.tasks = [taskOf('db', 1, { observed: 'preparing', why: `waits for its data: run skein volume bind` })]
  for (let second = 0; second < 62; second++) await tables.pass(1_000)
  t.same(messages, ['db failed ERR_SKEIN_NOT_CONVERGED', 'end'])
  t.match(all.at(-1), { error: { message: /waits for its data: run skein volume bind/ } })
})

t.test('the pause after a slow poll of many tasks ends when the goal is reached', async (t) => {
  for (const monitorMs of [0, 5_000]) {
    const [tables, desired] = [new FakeTables(), 5_000]
    tables.services = [serviceOf('web', { desired })]
    tables.listsForMs = 2_500
    const { messages } = followInBackground(tables, [converged('web')], { monitorMs })
    for (let step = 0; step < 20; step++) await tables.pass(100)
    t.equal(tables.requests.filter((method) => method !== 'services.get').length, 1, 'only the counts are polled meanwhile')
    const [runningMs, updatedAt] = [tables.clock.now(), new Date(tables.clock.wallMs())]
    tables.services = [serviceOf('web', { desired, running: desired })]
    tables.tasks = Array.from({ length: desired }, (_, at) => taskOf('web', at + 1, { updatedAt }))
    while (messages.length < 2) await tables.pass(100)
    t.same(messages, ['web reached', 'end'])
    const lateMs = tables.clock.now() - runningMs - monitorMs - tables.listsForMs
    t.ok(lateMs < 1_000, `${lateMs} ms late`)
  }
})

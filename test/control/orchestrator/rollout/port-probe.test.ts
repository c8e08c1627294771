import t from 'tap'
import { presentService } from '../../../../lib/control/manager/api/present/present.js'
import { requestedRollback } from '../../../../lib/control/orchestrator/index.js'
import { decide } from '../../../../lib/protocol/store/nouns/service/decide.js'
import { restoreOps, stopOps, World } from './world.js'

const routes = [{ host: 'web.test' }]
const worldWith = (shape = {}, options = {}) => new World({ replicas: 3, routes, ...shape }, { level: 6, ...options })
const verdicts = ({ web }: World) => web.kept?.map(({ verdict }) => verdict)

t.test('a version that never listens is rolled back, and takes at most one slot', async (t) => {
  for (const order of ['start-first', 'stop-first'])
    for (const policy of [{}, { parallelism: 1 }, { maxFailureRatio: 1 }, { canary: { promote: 1_000 } }]) {
      const world = worldWith({ update: { order, ...policy } })
        .deploy('deaf')
        .run(50_000)
      t.equal(world.serving.filter((each) => each === 'v1').length, order === 'start-first' ? 3 : 2)
      t.match(world.rollout, { done: 0, reason: /^waits for web.1 on n. to accept a connection: nobody listens/ })
      t.match(world.run().rollout, { phase: 'rolled-back', rollback: { failure: /accepted no connection within 60 s/ } })
      t.same(
        [world.serving, verdicts(world)],
        [
          ['v1', 'v1', 'v1'],
          ['good', 'failed'],
        ],
      )
    }
})

t.test('a version that listens late is waited for, also after a time without a leader', async (t) => {
  const world = worldWith().deploy('late').run(10_000)
  world.nowMs += 300_000
  t.same([world.run().rollout.phase, world.serving], ['completed', ['late', 'late', 'late']])
})

t.test('a resumed rollout gives the port its whole time again', async (t) => {
  const world = worldWith({ update: { onFailure: 'pause' } })
    .deploy('deaf')
    .run()
  t.equal(world.rollout.phase, 'paused')
  t.equal(world.steer('resume').run(50_000).rollout.phase, 'updating')
  t.same(verdicts(world.run().deploy('v3')), ['good', 'failed'])
})

t.test('a first version is not good before it listens', async (t) => {
  t.same(verdicts(worldWith({}, { first: 'deaf' }).deploy('v2')), ['unproven'])
  const deaf = worldWith({}, { first: 'deaf' }).run(70_000)
  t.match(presentService(deaf.tables, deaf.web), { portCheck: { state: 'failed' }, why: /nobody listens/ })
  t.same(verdicts(deaf.deploy('v2')), ['failed'])
  const late = worldWith({ update: { progressDeadlineMs: 5_000 } }, { first: 'late' }).run(40_000)
  t.equal(presentService(late.tables, late.web).portCheck, undefined)
  t.same(verdicts(late.deploy('v2')), ['good'])
})

t.test('a version that was good at level 5 stays good, and a rollback returns to it', async (t) => {
  const world = worldWith({}, { first: 'deaf', level: 5 })
  world.apply({ op: 'cluster.level', level: 6 })
  t.equal(world.run().deploy('crashes').run().rollout.phase, 'rolled-back')
  t.same(verdicts(world), ['good', 'failed'])
})

t.test('no listener is needed for a redirect, for a port without a route, or with skipPortCheck', async (t) => {
  for (const shape of [
    { routes: [{ host: 'web.test', redirectTo: 'www.test' }] },
    { routes: [], ports: [{ name: 'http' }] },
    { update: { skipPortCheck: true } },
  ])
    t.equal(worldWith(shape).deploy('deaf').run().rollout.phase, 'completed')
})

t.test('a drain during a bad start-first update moves the good task', async (t) => {
  for (const command of ['deaf', 'hangs', 'crashes']) {
    const world = worldWith({ replicas: 1, update: { progressDeadlineMs: 120_000 } })
      .deploy(command)
      .run(1_000)
    world.drain(world.tables.node(world.running(world.id)[0]?.node ?? '')?.name ?? '')
    const seconds = Array.from({ length: 150 }, () => world.run(1_000).serving.includes('v1'))
    t.same([seconds.indexOf(false), world.rollout.phase], [-1, 'rolled-back'], command)
  }
})

t.test('a version is monitored from its first connection', async (t) => {
  const world = worldWith({ replicas: 1 }).deploy('late').run(33_000)
  t.same([world.web.portCheck?.state, world.serving], ['accepted', ['v1', 'late']])
  t.same(verdicts(world.deploy('v3')), ['good', 'unproven'])
})

t.test('an automatic rollback leaves out an added host port for which no node has room', async (t) => {
  const ports = [{ name: 'http' }, { name: 'admin', published: 9_000, mode: 'host' }] as const
  const world = worldWith({ ports: ports.slice(0, 1) }, { nodes: 2 })
  world.deploy('v1', { ports }).run(1_000).deploy('v2', { ports }).run()
  t.same([world.rollout.phase, world.serving], ['rolled-back', ['v1', 'v1', 'v1']])
})

t.test('the good version serves again after a restart or a restore during a trial', async (t) => {
  for (const event of ['restart', 'restore']) {
    const world = worldWith({}, { nodes: 1 }).deploy('deaf').run(10_000)
    const {
      tables,
      id,
      nodeIds: [node = ''],
    } = world
    world.apply(...(event === 'restart' ? stopOps(tables, node) : restoreOps(tables, id)))
    if (event === 'restore') tables.write({ kind: 'cluster', key: '', record: { ...tables.cluster!, createdAtMs: world.nowMs } })
    world.run(1_000).nodeState(node, 'ready')
    t.same(world.run(2_000).serving.toSorted(), ['deaf', 'v1', 'v1', 'v1'], event)
    t.equal(world.run().rollout.phase, 'rolled-back')
  }
})

t.test('a requested rollback keeps the serving task until the good version listens again', async (t) => {
  const world = worldWith({ replicas: 1 }, { first: 'late' }).run().deploy('v2').run()
  world.apply(...decide(world.tables, [requestedRollback(world.tables, world.web, undefined)]))
  t.same(world.run(25_000).serving, ['v2', 'late'])
  t.same([world.run().serving, world.rollout.phase], [['late'], 'rolled-back'])
})

t.test('a version that keeps unready tasks ends, although none can be probed', async (t) => {
  for (const [change, phase] of [
    [{ restart: { delayMs: 1 } }, 'completed'],
    [{ placement: { maxPerNode: 5 } }, 'rolled-back'],
  ] as const) {
    const world = worldWith()
    for (const task of world.running(world.id)) world.observe(task, 'running', `not ready: no database`)
    t.equal(world.deploy('v1', change).run().rollout.phase, phase)
  }
})

t.test('a drained task serves until its successor listens', async (t) => {
  const world = worldWith({ replicas: 1 }, { first: 'late' }).run()
  world.drain(world.tables.node(world.running(world.id)[0]?.node ?? '')?.name ?? '')
  t.same([world.run(29_000).serving.length, world.run(3_000).serving.length], [2, 1])
})

t.test('a rollback from a canary waits for no port', async (t) => {
  const world = worldWith({ update: { canary: {} } })
    .deploy('v2')
    .run()
  for (const task of world.running(world.id)) world.observe(task, 'running', `not ready: no database`)
  world.apply(...decide(world.tables, [requestedRollback(world.tables, world.web, undefined)]))
  t.equal(world.run().rollout.phase, 'rolled-back')
})

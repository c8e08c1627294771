/**
 * Tests that a new version of a service with a route counts as good only once its port accepts a connection. Until then, and for
 * a monitor period afterwards, it is on "trial". A slot is one replica.
 *
 * `RolloutSimulation` runs one service with the command `first` (default `v1`). `deploy(command)` updates it, `run(ms)` advances
 * time (ten minutes by default), and `serving` lists the running tasks' commands. `deaf` never listens, `late` listens after 30
 * s, `hangs` never gets healthy, and `crashes` fails after 3 s.
 */

import t from 'tap'
import { presentService } from '../../../../../lib/control/manager/api/present/present.js'
import { requestedRollback } from '../../../../../lib/control/orchestrator/index.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { newestLevel } from '../../../protocol/store/harness.js'
import { RolloutSimulation, restoreOps, stopOps } from './simulation.js'

const routes = [{ host: 'web.test' }]
const simWith = (shape = {}, options = {}) => new RolloutSimulation({ replicas: 3, routes, ...shape }, { ...options })
/**
 * How each earlier version was judged, oldest first: `good` (a rollback may return to it), `failed`, or `unproven` if it was
 * replaced during its trial.
 */
const verdicts = ({ web }: RolloutSimulation) => web.kept?.map(({ verdict }) => verdict)

t.test('a version that never listens is rolled back, and takes at most one slot', async (t) => {
  for (const order of ['start-first', 'stop-first'])
    for (const policy of [{}, { parallelism: 1 }, { maxFailureRatio: 1 }, { canary: { promote: 1_000 } }]) {
      const sim = simWith({ update: { order, ...policy } })
        .deploy('deaf')
        .run(50_000)
      t.equal(sim.serving.filter((each) => each === 'v1').length, order === 'start-first' ? 3 : 2)
      t.match(sim.rollout, { done: 0, reason: /^waits for web.1 on n. to accept a connection: nobody listens/ })
      t.match(sim.run().rollout, { phase: 'rolled-back', rollback: { failure: /accepted no connection within 60 s/ } })
      t.same(
        [sim.serving, verdicts(sim)],
        [
          ['v1', 'v1', 'v1'],
          ['good', 'failed'],
        ],
      )
    }
})

t.test('a version that listens late is waited for, also after a time without a leader', async (t) => {
  const sim = simWith().deploy('late').run(10_000)
  sim.nowMs += 300_000
  t.same([sim.run().rollout.phase, sim.serving], ['completed', ['late', 'late', 'late']])
})

t.test('resuming a rollout restarts the timeout of the port check', async (t) => {
  const sim = simWith({ update: { onFailure: 'pause' } })
    .deploy('deaf')
    .run()
  t.equal(sim.rollout.phase, 'paused')
  t.equal(sim.steer('resume').run(50_000).rollout.phase, 'updating')
  t.same(verdicts(sim.run().deploy('v3')), ['good', 'failed'])
})

t.test('a first version is not good before it listens', async (t) => {
  t.same(verdicts(simWith({}, { first: 'deaf' }).deploy('v2')), ['unproven'])
  const deaf = simWith({}, { first: 'deaf' }).run(70_000)
  t.match(presentService(deaf.tables, deaf.web), { portCheck: { state: 'failed' }, why: /nobody listens/ })
  t.same(verdicts(deaf.deploy('v2')), ['failed'])
  const late = simWith({ update: { progressDeadlineMs: 5_000 } }, { first: 'late' }).run(40_000)
  t.equal(presentService(late.tables, late.web).portCheck, undefined)
  t.same(verdicts(late.deploy('v2')), ['good'])
})

t.test('a version that was good at level 5 stays good, and a rollback returns to it', async (t) => {
  const sim = simWith({}, { first: 'deaf', level: 5 })
  sim.apply(newestLevel)
  t.equal(sim.run().deploy('crashes').run().rollout.phase, 'rolled-back')
  t.same(verdicts(sim), ['good', 'failed'])
})

t.test('no listener is needed for a redirect, for a port without a route, or with skipPortCheck', async (t) => {
  for (const shape of [
    { routes: [{ host: 'web.test', redirectTo: 'www.test' }] },
    { routes: [], ports: [{ name: 'http' }] },
    { update: { skipPortCheck: true } },
  ])
    t.equal(simWith(shape).deploy('deaf').run().rollout.phase, 'completed')
})

t.test('a drain during a bad start-first update moves the good task', async (t) => {
  for (const command of ['deaf', 'hangs', 'crashes']) {
    const sim = simWith({ replicas: 1, update: { progressDeadlineMs: 120_000 } })
      .deploy(command)
      .run(1_000)
    sim.drain(sim.tables.node(sim.running(sim.id)[0]?.node ?? '')?.name ?? '')
    const seconds = Array.from({ length: 150 }, () => sim.run(1_000).serving.includes('v1'))
    t.same([seconds.indexOf(false), sim.rollout.phase], [-1, 'rolled-back'], command)
  }
})

t.test('a version is monitored from its first connection', async (t) => {
  const sim = simWith({ replicas: 1 }).deploy('late').run(33_000)
  t.same([sim.web.portCheck?.state, sim.serving], ['accepted', ['v1', 'late']])
  t.same(verdicts(sim.deploy('v3')), ['good', 'unproven'])
})

t.test('an automatic rollback leaves out an added host port for which no node has capacity', async (t) => {
  const ports = [{ name: 'http' }, { name: 'admin', published: 9_000, mode: 'host' }] as const
  const sim = simWith({ ports: ports.slice(0, 1) }, { nodes: 2 })
  sim.deploy('v1', { ports }).run(1_000).deploy('v2', { ports }).run()
  t.same([sim.rollout.phase, sim.serving], ['rolled-back', ['v1', 'v1', 'v1']])
})

t.test('the good version serves again after a restart or a restore during a trial', async (t) => {
  for (const event of ['restart', 'restore']) {
    const sim = simWith({}, { nodes: 1 }).deploy('deaf').run(10_000)
    const {
      tables,
      id,
      nodeIds: [node = ''],
    } = sim
    // Shut the only node down, or leave the service without tasks as restoring a backup does.
    sim.apply(...(event === 'restart' ? stopOps(tables, node) : restoreOps(tables, id)))
    if (event === 'restore') tables.write({ kind: 'cluster', key: '', record: { ...tables.cluster!, createdAtMs: sim.nowMs } })
    sim.run(1_000).nodeState(node, 'ready')
    t.same(sim.run(2_000).serving.toSorted(), ['deaf', 'v1', 'v1', 'v1'], event)
    t.equal(sim.run().rollout.phase, 'rolled-back')
  }
})

t.test('a requested rollback keeps the serving task until the good version listens again', async (t) => {
  const sim = simWith({ replicas: 1 }, { first: 'late' }).run().deploy('v2').run()
  sim.apply(...resolveServiceOps(sim.tables, [requestedRollback(sim.tables, sim.web, undefined)]))
  t.same(sim.run(25_000).serving, ['v2', 'late'])
  t.same([sim.run().serving, sim.rollout.phase], [['late'], 'rolled-back'])
})

t.test('a rollout that keeps the existing, unready tasks still ends, although none can be probed', async (t) => {
  for (const [change, phase] of [
    [{ restart: { delayMs: 1 } }, 'completed'],
    [{ placement: { maxPerNode: 5 } }, 'rolled-back'],
  ] as const) {
    const sim = simWith()
    for (const task of sim.running(sim.id)) sim.observe(task, 'running', `not ready: no database`)
    t.equal(sim.deploy('v1', change).run().rollout.phase, phase)
  }
})

t.test('a drained task serves until its successor listens', async (t) => {
  const sim = simWith({ replicas: 1 }, { first: 'late' }).run()
  sim.drain(sim.tables.node(sim.running(sim.id)[0]?.node ?? '')?.name ?? '')
  t.same([sim.run(29_000).serving.length, sim.run(3_000).serving.length], [2, 1])
})

t.test('a rollback from a canary waits for no port', async (t) => {
  const sim = simWith({ update: { canary: {} } })
    .deploy('v2')
    .run()
  for (const task of sim.running(sim.id)) sim.observe(task, 'running', `not ready: no database`)
  sim.apply(...resolveServiceOps(sim.tables, [requestedRollback(sim.tables, sim.web, undefined)]))
  t.equal(sim.run().rollout.phase, 'rolled-back')
})

/**
 * Tests which tasks an update or a scale-down may stop, and which slots (replicas) return afterwards. A "parked" slot has no
 * task, but remembers the node that has its data. A new version is "on trial" until it counts as good, and a "sleeping" service
 * is autoscaled to zero.
 *
 * In `RolloutSimulation`, `deploy(command)` updates the service, `run(ms)` advances time, and `serving` lists the running tasks'
 * commands. `hangs` never gets healthy, `deaf` never listens, and `missing n2` cannot start on n2.
 */
import t from 'tap'
import { parkedForBackup } from '../../../../lib/control/orchestrator/autoscale/parking.js'
import {
  countOp,
  decideCount,
  planServices,
  promotionOps,
  requestedRollback,
  scalableOf,
  waitsFor,
} from '../../../../lib/control/orchestrator/index.js'
import { evaluateStops } from '../../../../lib/control/orchestrator/stops/evaluate-stops.js'
import { TaskRanking } from '../../../../lib/control/orchestrator/stops/task-ranking.js'
import { hasLostItsSlot } from '../../../../lib/features/volumes/slots/volume-use.js'
import { instantReports } from '../../../../lib/model/tasks/reports.js'
import { type Task, taskId } from '../../../../lib/model/tasks/task.js'
import { resolveServiceOps } from '../../../../lib/protocol/store/resources/service/decide.js'
import { RolloutSimulation, restoreOps } from './rollout/simulation.js'
import { runPlanner } from './run-planner.js'

const routes = [{ host: 'web.test' }]
const update = { order: 'stop-first' } as const
const autoscale = { min: 0, max: 3, requestsPerSecond: 10 }

/** A service with three slots, unless the shape says otherwise. */
function simWith(shape = {}): RolloutSimulation {
  const sim = new RolloutSimulation({ replicas: 3, routes, update, ...shape })
  return sim.web.autoscaled ? scaled(sim, 3) : sim
}

/** Sets the replica count as the autoscaler would, and lets 10 s pass. */
function scaled(sim: RolloutSimulation, replicas: number): RolloutSimulation {
  sim.apply(countOp(sim.web, replicas, 'load'))
  return sim.run(10_000)
}

/** Acts as if the image had a VOLUME, so each slot has data on its node. `hasLostItsSlot` says whether that data is given up. */
function withData(sim: RolloutSimulation): RolloutSimulation {
  sim.tables.write({ kind: 'service', key: sim.id, record: { ...sim.web, imageVolumesVersion: 9 } })
  return sim
}

const slotsOf = (tasks: readonly Task[]) => tasks.map(({ slot }) => slot)
const runningSlots = (sim: RolloutSimulation) => slotsOf(sim.running(sim.id))
const taskIn = (sim: RolloutSimulation, slot: number) => sim.running(sim.id).find((task) => task.slot === slot) as Task
/** The number of replicas that the autoscaler must keep for now. */
const neededIn = ({ tables, web, nowMs }: RolloutSimulation) => scalableOf(tables, web, nowMs)?.needed?.()

/** Makes the tasks of these slots fail their readiness check. */
function unready(sim: RolloutSimulation, ...slots: readonly number[]): RolloutSimulation {
  for (const slot of slots) sim.observe(taskIn(sim, slot), 'running', `not ready: no database`)
  return sim
}

t.test('evaluateStops stops unready tasks first, and keeps the last working task', async (t) => {
  // Columns: the spec, the unready slots, the slots that should stop, and those that are allowed to, in order.
  for (const [shape, unreadySlots, requested, going] of [
    [{}, [], [1, 2], [1, 2]],
    [{}, [2], [1, 2], [2, 1]],
    [{}, [2, 3], [1, 2], [2]],
    [{}, [1, 2, 3], [1], [1]],
    [{ replicas: 1 }, [], [1], [1]],
    [{ update: { parallelism: 0 } }, [2, 3], [1], [1]],
    [{ availability: { minRunning: 2 } }, [], [1, 2], [1]],
    [{ availability: { minRunning: 2 } }, [3], [1, 3], [3]],
  ] as const) {
    const sim = unready(simWith(shape), ...unreadySlots)
    const candidates = requested.map((slot) => taskIn(sim, slot))
    const decision = evaluateStops(new TaskRanking(sim.tables, sim.web, sim.nowMs, instantReports), candidates, 'replace')
    t.same(slotsOf(decision.going), going, JSON.stringify([shape, unreadySlots, requested]))
    t.equal(decision.reason === undefined, going.length === requested.length)
  }
})

t.test('a scale-down gets its count, and keeps the ready task', async (t) => {
  t.same(runningSlots(unready(simWith(), 1, 3).deploy('v1', { replicas: 1 }).run()), [2])
})

t.test('an update and a canary replace the unready task first', async (t) => {
  for (const policy of [{}, { canary: {} }]) {
    const sim = unready(simWith({ replicas: 2, update: { ...update, ...policy } }), 2)
    t.same(runningSlots(sim.deploy('hangs').run(30_000)), [1])
  }
})

t.test('a task that turns unready while its sibling is about to be replaced goes first', async (t) => {
  const sim = unready(simWith({ replicas: 2 }).deploy('v2').run(50), 2)
  t.same(sim.run(2_000).serving, ['v1', 'v2'])
  t.same([sim.run().serving, sim.rollout.phase], [['v2', 'v2'], 'completed'])
})

t.test('the autoscaler keeps a task of the good version during a stop-first trial', async (t) => {
  const sim = simWith({ autoscale })
  t.equal(neededIn(sim), 1)
  t.equal(neededIn(sim.deploy('deaf').run(10_000)), 2)
  t.same(scaled(sim, 2).serving.toSorted(), ['deaf', 'v1'])
})

t.test('a sleeping service serves its good version while a new one is on trial', async (t) => {
  for (const [command, phase] of [
    ['hangs', 'rolled-back'],
    ['deaf', 'rolled-back'],
    ['v2', 'completed'],
  ] as const) {
    const sim = scaled(simWith({ autoscale, update: {} }), 0).deploy(command)
    t.equal(sim.run(1_000).serving[0], 'v1')
    sim.leastServing = 1
    t.same([sim.run().rollout.phase, sim.leastServing], [phase, 1])
  }
})

t.test('a sleeping service can be updated even if its good version no longer starts', async (t) => {
  for (const first of ['hangs n2', 'missing n2', 'unready n2']) {
    const sim = new RolloutSimulation({ routes, autoscale }, { nodes: 2, first })
    scaled(sim, 0).drain('n1').deploy('v2').run()
    t.same([sim.web.kept?.[0]?.verdict, sim.serving, sim.rollout.phase], ['good', ['v2'], 'completed'], first)
  }
})

t.test('a service that an operator has scaled to zero starts with its new version', async (t) => {
  const sim = simWith({ update: {}, replicas: 1 }).deploy('v2', { replicas: 0 }).run()
  t.same(sim.deploy('v2').run(1_000).serving, ['v2'])
})

t.test('slots with data return to their nodes, the most recently stopped one first', async (t) => {
  const sim = simWith({ autoscale })
  const { id, tables } = sim
  const placements = () => sim.running(id).map(({ slot, node }) => `${slot} ${node}`)
  const [before, isLost] = [placements(), (slot: number) => hasLostItsSlot(tables, { service: id, slot })]
  withData(sim)
  scaled(scaled(unready(sim, 1, 2), 1), 0)
  t.same([placements(), [1, 2, 3].filter(isLost)], [[], []])
  scaled(sim, 1)
  t.same(placements(), before.slice(2))
  scaled(sim, 3)
  t.same([placements(), sim.web.parked], [before, undefined])
})

t.test('a restore starts the slot that ran, and not a parked one', async (t) => {
  const sim = scaled(unready(withData(simWith({ autoscale })), 1, 3), 1)
  // Leaves the service as restoring a backup does: without tasks, and with all nodes down.
  sim.apply(...restoreOps(sim.tables, sim.id))
  for (const id of sim.nodeIds) sim.nodeState(id, 'ready')
  t.same(runningSlots(sim.run()), [2])
})

t.test("a restore starts the slots that an operator's scale has left", async (t) => {
  const sim = unready(withData(simWith()), 2).deploy('v1', { replicas: 2 }).run(10_000)
  const { id, tables } = sim
  // A backup stores the slots that are in use as parked.
  tables.write({ kind: 'service', key: id, record: parkedForBackup(tables, sim.web) })
  sim.apply(...restoreOps(tables, id))
  t.notOk(hasLostItsSlot(tables, { service: id, slot: 3 }))
  for (const node of sim.nodeIds) sim.nodeState(node, 'ready')
  t.same([runningSlots(sim.run()), sim.web.parked], [[1, 3], undefined])
})

t.test('a scale to 0 and back returns to the slot whose volume was in use', async (t) => {
  const task = { driver: 'docker', image: 'db', mounts: [{ type: 'volume', source: 'db-{{.Task.Slot}}', target: '/d' }] } as const
  const sim = unready(new RolloutSimulation({ replicas: 2, update, task }, { drivers: ['docker'] }), 1)
  const slots = [1, 0, 1].map((replicas) => runningSlots(sim.deploy('v1', { replicas }).run(10_000)))
  t.same([slots, sim.web.parked], [[[2], [], [2]], undefined])
})

t.test('a parked slot reports that it waits for its node, until that node is paused', async (t) => {
  const task = { command: ['true'], resources: { reserve: { cpus: 5 } } }
  const sim = scaled(withData(simWith({ autoscale, task })), 0)
  const { id, name } = sim.named(sim.web.parked?.[0]?.nodeName ?? '')
  sim.service('hog', { task, placement: { constraints: [`node.id == ${id}`] } })
  sim.run().nodeState(id, 'unknown')
  t.same(runningSlots(scaled(sim, 1)), [])
  sim.nodeState(id, 'ready')
  t.match(
    waitsFor(sim.run().tables, sim.tasks(sim.id)[0] as Task, () => 0, sim.nowMs),
    `waiting for capacity on ${name}`,
  )
  sim.apply({ op: 'node.update', id, availability: 'pause' })
  t.same(runningSlots(sim.run()), [1])
})

t.test('a trial does not affect which slot loses its data in a manual scale-down, and a rollback loses none', async (t) => {
  const lost = ({ tables, id }: RolloutSimulation) => [1, 2, 3].filter((slot) => hasLostItsSlot(tables, { service: id, slot }))
  t.same(lost(withData(simWith()).deploy('v2').run(4_000).deploy('v2', { replicas: 2 }).run()), [3])
  const sim = scaled(
    withData(simWith({ replicas: 1 }))
      .deploy('v2', { autoscale })
      .run(),
    3,
  )
  sim.apply(...resolveServiceOps(sim.tables, [requestedRollback(sim.tables, sim.web, undefined)]))
  t.same([runningSlots(sim.run()), lost(sim)], [[1], []])
})

t.test('a task that accepts no connection does not count towards minRunning', async (t) => {
  const sim = simWith({ replicas: 4, availability: { minRunning: 3 }, update: { ...update, parallelism: 0 } })
  t.same(sim.deploy('deaf').run(50_000).serving, ['deaf', 'v1', 'v1', 'v1'])
  t.equal(sim.run().rollout.phase, 'rolled-back')
})

t.test('a request starts the good version while a sleeping stop-first service is trying a bad one', async (t) => {
  const sim = scaled(simWith({ autoscale }), 0).deploy('hangs').run(5_000)
  // The replica count that the autoscaler would choose at this request rate.
  const countAt = (requestsPerSecond: number) =>
    decideCount(scalableOf(sim.tables, sim.web, sim.nowMs)!, { requestsPerSecond }, undefined, 0).replicas
  t.same([countAt(0), countAt(0.1)], [1, 2])
  t.same([scaled(sim, 2).serving, sim.run().rollout.phase], [['v1'], 'rolled-back'])
})

t.test('a scale to one during a stop-first canary leaves the old version serving until the promotion', async (t) => {
  const sim = simWith({ update: { ...update, canary: { percent: 5 } } })
    .deploy('v2')
    .run()
  t.same(sim.deploy('v2', { replicas: 1 }).run().serving, ['v1'])
  sim.apply(...promotionOps(sim.web))
  t.same(sim.run().serving, ['v2'])
})

t.test('a scale to one takes a starting canary away, and no timer promotes it then', async (t) => {
  const sim = simWith({ update: { ...update, canary: { promote: 20_000 } } })
    .deploy('deaf')
    .run(2_000)
  t.same(sim.deploy('deaf', { replicas: 1 }).run(30_000).serving, ['v1'])
  t.match(sim.run().rollout.rollback?.failure, 'no slot is left for a canary')
})

t.test('a scale-down keeps a replica that its node can observe', async (t) => {
  // Scales to one replica while slot 1 has a gap, a time in which its node cannot see the task. `untilMs` ends the gap. Returns
  // the slot that stays.
  const retainedWith = (gap: { untilMs?: number }) => {
    const sim = simWith().deploy('v1', { replicas: 1 })
    const gaps = new Map([[taskId(sim.running(sim.id)[0] as Task), { sinceMs: 0, why: 'the engine is away', ...gap }]])
    const silence = Object.assign(() => 0, { reports: { ...instantReports, gapsOn: () => gaps } })
    sim.apply(...runPlanner((view, nowMs) => planServices(view, nowMs, silence), sim.tables, sim.nowMs).ops)
    return runningSlots(sim.run())
  }
  t.same([retainedWith({}), retainedWith({ untilMs: 1 })], [[2], [1]])
})

t.test('a canary that has no slot is not reported as ready', async (t) => {
  const sim = new RolloutSimulation({ replicas: 3, routes, update: { ...update, canary: {} } }).deploy('deaf').run(2_000)
  // In the stage `watching`, a canary waits for its promotion.
  t.match(sim.deploy('deaf', { replicas: 1 }).run().rollout, {
    canary: { stage: 'watching', reason: 'no slot is left for a canary' },
    reason: /^waits for skein rollout promote .*; no slot is left for a canary$/,
  })
})

t.test('a trial keeps its slot in a shrink, and its data does not return to the old version', async (t) => {
  const sim = withData(simWith({ autoscale, update: { ...update, monitorMs: 60_000 } }))
    .run()
    .deploy('v2')
    .run(1_000)
  t.same(
    [scaled(sim, 2).serving, runningSlots(sim)],
    [
      ['v2', 'v1'],
      [1, 2],
    ],
  )
  t.same(scaled(scaled(sim.steer('pause'), 1), 3).serving, ['v2', 'v1', 'v1'])
})

t.test('a parked slot leaves a node that is too small for its new version', async (t) => {
  const sim = scaled(withData(simWith({ autoscale })), 0)
  sim.node('large', { cpus: 32 })
  t.equal(sim.deploy('v2', { task: { resources: { reserve: { cpus: 16 } } } }).run().rollout.phase, 'completed')
})

/**
 * Tests that no task is stopped in reliance on an unobserved one, which may be dead. A task is unobserved during a "gap", a time
 * in which its node cannot see it, for example because the Docker engine is down.
 *
 * In `RolloutSimulation`, `deploy(command)` updates the service, `run(ms)` advances time, and `sim.silence` fakes what the leader
 * knows of the nodes' reports.
 */
import t from 'tap'
import { ReportWatermarks } from '../../../../lib/control/dispatcher/report-watermarks.js'
import { TaskRanking } from '../../../../lib/control/orchestrator/stops/task-ranking.js'
import { stopBlockerOf } from '../../../../lib/control/orchestrator/volumes/targets.js'
import { waitsFor } from '../../../../lib/control/orchestrator/waiting.js'
import { instantReports, type ObservationGap } from '../../../../lib/model/tasks/reports.js'
import { type Task, taskId } from '../../../../lib/model/tasks/task.js'
import { boundVolumesOfTask } from '../../../../lib/protocol/store/resources/volume/queries.js'
import { clusterOfThree, mounting } from '../../scheduler/data-cluster.js'
import { RolloutSimulation } from './rollout/simulation.js'

const update = { order: 'stop-first' } as const

const taskIn = (sim: RolloutSimulation, slot: number) => sim.running(sim.id).find((task) => task.slot === slot) as Task

/** Node reports that are all up to date, in which this task has the gap. */
function reportsWith(task: Task, gap: ObservationGap) {
  return { ...instantReports, gapsOn: (node: string) => new Map(node === task.node ? [[taskId(task), gap]] : []) }
}

/** Makes the slot's task unobserved. Returns the function that ends the gap. */
function loseSightOf(sim: RolloutSimulation, slot: number): () => void {
  const [task, gap] = [taskIn(sim, slot), { sinceMs: sim.nowMs, why: 'the engine is away' }]
  sim.silence = Object.assign(() => 0, { reports: reportsWith(task, gap) })
  return () => Object.assign(gap, { untilMs: sim.nowMs })
}

/** Lets 10 s pass, and returns the least number of running tasks besides this one. */
function leastBesides(sim: RolloutSimulation, { handle }: Task): number {
  const count = () => sim.running(sim.id).filter((task) => task.handle !== handle && task.desired === 'running').length
  return Math.min(...Array.from({ length: 200 }, () => sim.run(50) && count()))
}

// Columns: the spec, and how many observed tasks must run at all times. A slot is one replica.
for (const [shape, least] of [
  [{ replicas: 2 }, 1],
  [{ replicas: 3, availability: { minRunning: 2 } }, 2],
] as const) {
  const what = JSON.stringify(shape)

  for (const isLate of [false, true])
    t.test(
      `a rollout replaces the unobserved task first, ${isLate ? 'although it chose another' : 'at once'}: ${what}`,
      async (t) => {
        const sim = new RolloutSimulation({ ...shape, update }).deploy('v2')
        if (isLate) sim.plan()
        const unobserved = taskIn(sim, shape.replicas)
        loseSightOf(sim, shape.replicas)
        t.equal(leastBesides(sim, unobserved), least)
        t.same([sim.run().rollout.phase, new Set(sim.serving)], ['completed', new Set(['v2'])])
      },
    )

  t.test(`a rollout waits without a deadline while an updated task is unobserved: ${what}`, async (t) => {
    const sim = new RolloutSimulation({ ...shape, update: { ...update, delayMs: 30_000 } }).deploy('v2').run(25_000)
    const [unobserved, endGap] = [taskIn(sim, 1), loseSightOf(sim, 1)]
    t.equal(leastBesides(sim, unobserved), least)
    t.match(sim.run().rollout, { phase: 'updating', reason: /^waits until web.1 on n\d can be observed again: the engine/ })
    endGap()
    t.same([sim.run().rollout.phase, new Set(sim.serving)], ['completed', new Set(['v2'])])
  })

  t.test(`a drain waits while the other task is unobserved: ${what}`, async (t) => {
    const sim = new RolloutSimulation({ ...shape, update })
    const [leaving, unobserved, endGap] = [taskIn(sim, 1), taskIn(sim, 2), loseSightOf(sim, 2)]
    sim.drain(sim.tables.node(leaving.node ?? '')?.name ?? '')
    t.equal(leastBesides(sim, unobserved), least)
    const successor = sim.inSlot(sim.id, 1).at(-1) as Task
    t.match(waitsFor(sim.tables, successor, sim.silence, sim.nowMs), /waits until web.2 on n\d can be observed/)
    endGap()
    t.not(taskIn(sim.run(), 1).node, leaving.node)
  })
}

t.test('a rollout goes on if the task that it stops is unobserved too', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2, update }).deploy('v2')
  const gaps = new Map(sim.running(sim.id).map((task) => [taskId(task), { sinceMs: sim.nowMs, why: 'away' }]))
  sim.silence = Object.assign(() => 0, { reports: { ...instantReports, gapsOn: () => gaps } })
  t.same([sim.run().rollout.phase, sim.serving, sim.leastServing], ['completed', ['v2', 'v2'], 1])
})

t.test('a move of data waits while the other task is unobserved', async (t) => {
  const { cluster } = clusterOfThree()
  const id = cluster.service('db', mounting(2, ['data-{{.Task.Slot}}']))
  cluster.settle()
  const [moving, other] = cluster.running(id) as [Task, Task]
  // Why the first task may not stop so that its volume can move to another node, or undefined if it may.
  const reasonWith = (gap: ObservationGap) =>
    stopBlockerOf(cluster.tables, boundVolumesOfTask(cluster.tables, moving), cluster.nowMs, reportsWith(other, gap))?.reason
  t.match(
    reasonWith({ sinceMs: 0, why: 'away' }),
    /^db.1 is the only task of db that works; waits until db.2 on n\d can be observed/,
  )
  t.equal(reasonWith({ sinceMs: 0, untilMs: 1, why: 'away' }), undefined)
})

t.test('a scale-down names the task whose report it awaits, and then keeps the task that is seen', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2, update })
  const [silent, lostAtMs] = [taskIn(sim, 1), sim.nowMs]
  const reportedUntilMs = (node: string): number => (node === silent.node ? lostAtMs : sim.nowMs)
  sim.silence = Object.assign(() => 0, { reports: { ...instantReports, reportedUntilMs } })
  sim.run(100).deploy('v1', { replicas: 1 }).run(2_000)
  t.match(waitsFor(sim.tables, taskIn(sim, 2), sim.silence, sim.nowMs), /^the scale-down waits until web.1 on n1/)
  t.strictSame(
    sim
      .run(2_000)
      .running(sim.id)
      .map(({ slot }) => slot),
    [2],
  )
})

t.test('a new leader trusts a task after two heartbeats', async (t) => {
  const sim = new RolloutSimulation({ replicas: 1 })
  // `ReportWatermarks` tracks the time up to which each node has reported on its tasks. Each heartbeat confirms the time of the
  // one before it, so two are needed.
  const [task, marks] = [taskIn(sim, 1), new ReportWatermarks(sim.nowMs, () => {})]
  const reports = {
    ...instantReports,
    assumedUntilMs: marks.assumedUntilMs,
    reportedUntilMs: (node: string) => marks.untilMs(node),
  }
  const works = () => new TaskRanking(sim.tables, sim.web, sim.nowMs, reports).works(task)
  t.equal(works(), 'unknown')
  for (const afterMs of [1_000, 2_000]) marks.beat(task.node ?? '', sim.nowMs + afterMs, 1_000, { lagMs: 0, gaps: [] })
  t.equal(works(), 'yes')
})

for (const doubt of ['late', 'unobserved'])
  t.test(`a scale-down keeps an unready task that is ${doubt}, rather than a slot without a node`, async (t) => {
    const shape = { replicas: 2, update, placement: { maxPerNode: 1 } }
    const sim = new RolloutSimulation(shape, { nodes: 1, first: 'wavers' })
    const [{ handle }, reportedAtMs] = [taskIn(sim, 1), sim.nowMs]
    t.equal(sim.running(sim.id).length, 1)
    if (doubt === 'unobserved') loseSightOf(sim, 1)
    else sim.silence = Object.assign(() => 0, { reports: { ...instantReports, reportedUntilMs: () => reportedAtMs } })
    sim.run(100).deploy('wavers', { replicas: 1 }).run(10_000)
    t.match(sim.running(sim.id), [{ handle }])
  })

t.test('of two unready tasks, a scale-down keeps the one that is observed', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2, update }, { first: 'wavers' })
  loseSightOf(sim, 1)
  t.match(sim.deploy('wavers', { replicas: 1 }).run(10_000).running(sim.id), [{ slot: 2 }])
})

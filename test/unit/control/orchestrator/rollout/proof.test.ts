/**
 * Tests when a version counts as proven ("good"), so that a rollback may return to it: its tasks must have run through the
 * monitor period (the trial), and their nodes must have reported on that time.
 *
 * `RolloutSimulation` runs one service: `deploy(command)` updates it, `run(ms)` advances time, and `serving` lists the running
 * tasks' commands. `hangs` never gets healthy, `crashes` fails after 3 s, and `exits` completes after 1 s. `sim.silence` fakes
 * what the leader knows of the nodes' reports, and `served` makes updates start-first.
 */

import t from 'tap'
import { releaseLevel } from '../../../../../lib/base/version.js'
import { presentService } from '../../../../../lib/control/manager/api/present/present.js'
import { requestedRollback } from '../../../../../lib/control/orchestrator/index.js'
import { instantReports } from '../../../../../lib/model/tasks/reports.js'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import { RolloutSimulation, restoreOps, served, stopOps } from './simulation.js'

/** How each earlier version was judged, oldest first. */
const verdicts = ({ web }: RolloutSimulation) => web.kept?.map(({ verdict }) => verdict)
const phaseOf = ({ tables, web }: RolloutSimulation) => presentService(tables, web).rollout?.phase

/** Ways to lose a node's tasks: a graceful shutdown, a crash, and restoring the cluster from a backup. */
const losses: Readonly<Record<string, (sim: RolloutSimulation, node: string) => void>> = {
  'a restart': (sim, node) => sim.apply(...stopOps(sim.tables, node)),
  'a death': (sim, node) => sim.nodeState(node, 'down'),
  'a restore': (sim) => sim.apply(...restoreOps(sim.tables, sim.id)),
}

for (const [loss, lose] of Object.entries(losses)) {
  t.test(`after ${loss} of the only node, a rollout stays open until a task has proved or failed its version`, async (t) => {
    for (const shape of [{ replicas: 2 }, { replicas: 2, ...served }, { mode: 'global' as const }]) {
      for (const [command, phase] of [
        ['hangs', 'rolled-back'],
        ['v2', 'completed'],
      ] as const) {
        const sim = new RolloutSimulation(shape, { nodes: 1 }).deploy(command).run(1_000)
        const { id } = sim.named('n1')
        lose(sim, id)
        t.equal(sim.run().rollout.phase, 'updating')
        sim.nodeState(id, 'ready')
        t.strictSame([sim.run().rollout.phase, new Set(sim.serving)], [phase, new Set([command === 'v2' ? 'v2' : 'v1'])])
      }
    }
  })
}

t.test('time before a node has reported to a new leader does not prove a version', async (t) => {
  const sim = new RolloutSimulation({}, { nodes: 1 }).deploy('v2').run(1_000)
  sim.silence = Object.assign(() => 0, { isUnreported: () => true })
  t.equal(sim.run(20_000).rollout.phase, 'updating')
  sim.observe(sim.running(sim.id)[0] as Task, 'failed', 'the peer restarted')
  sim.silence = () => 0
  t.strictSame([sim.run(2_000).rollout.phase, sim.run().rollout.phase], ['updating', 'completed'])
})

t.test('a rollout without replicas is pending, and the first tasks decide it', async (t) => {
  const sim = new RolloutSimulation({}).deploy('v1', { replicas: 0 }).run().deploy('v2', { replicas: 0 }).run()
  t.equal(phaseOf(sim), 'pending')
  sim.deploy('hangs', { replicas: 0 }).run()
  t.strictSame(verdicts(sim), ['good', 'unproven'])
  t.equal(phaseOf(sim.deploy('hangs', { replicas: 2 })), 'updating')
  t.strictSame([phaseOf(sim.run()), sim.serving], ['rolled-back', ['v1', 'v1']])
})

t.test('a first version is good only if it has run', async (t) => {
  // Columns: the spec, the first version's command, and its verdict once it is replaced.
  for (const [shape, first, verdict] of [
    [{}, 'v1', 'good'],
    [{}, 'exits', 'good'],
    [{}, 'hangs', 'unproven'],
    [{}, 'crashes', 'failed'],
    [{ replicas: 0 }, 'v1', 'unproven'],
    [{ placement: { constraints: ['node.labels.a == 1'] } }, 'v1', 'unproven'],
  ] as const)
    t.strictSame(verdicts(new RolloutSimulation(shape, { first }).deploy('v2')), [verdict], `${first} ${JSON.stringify(shape)}`)
  const restored = new RolloutSimulation({})
  restored.apply(...restoreOps(restored.tables, restored.id))
  t.strictSame(verdicts(restored.deploy('v2')), ['good'], 'the proof outlives the tasks')
})

t.test('a version that is replaced during its trial does not displace the last good version', async (t) => {
  const sim = new RolloutSimulation({ replicas: 1 }).deploy('v2').run(2_000)
  t.strictSame(sim.serving, ['v2'])
  sim.deploy('crashes').run()
  t.strictSame([verdicts(sim), sim.serving], [['good', 'unproven', 'failed'], ['v1']])
})

t.test('a paused version is good only once an unresponsive node can no longer hide its crash', async (t) => {
  // Columns: the feature level, how long the rollout of v2 stays paused before v3 replaces it, and the verdict on v2.
  for (const [level, pausedMs, verdict] of [
    [releaseLevel, 6_000, 'unproven'],
    [releaseLevel, 40_000, 'good'],
    [7, 6_000, 'good'],
  ] as const) {
    const sim = new RolloutSimulation({ replicas: 1 }, { level }).deploy('v2').run(1_000).steer('pause').run(pausedMs)
    t.strictSame(verdicts(sim.deploy('v3')), ['good', verdict], `level ${level}, ${pausedMs} ms`)
  }
})

t.test('log entries below level 5 judge versions by the old rule', async (t) => {
  const sim = new RolloutSimulation({ replicas: 0 }, { level: 4 }).deploy('v2')
  t.strictSame(verdicts(sim), ['good'])
})

t.test('a global service whose new constraints suit no node is rolled back', async (t) => {
  const sim = new RolloutSimulation({ mode: 'global' }).deploy('v2', {
    placement: { constraints: ['node.labels.a == 1'] },
  })
  t.strictSame([sim.run().rollout.phase, sim.serving], ['rolled-back', ['v1', 'v1', 'v1']])
})

t.test('a rollout pauses if crash loops and minRunning block its progress, even with onFailure: continue', async (t) => {
  const shape = { replicas: 3, update: { onFailure: 'continue' as const }, availability: { minRunning: 2 } }
  const sim = new RolloutSimulation(shape).deploy('crashes').run(0)
  sim.observe(sim.running(sim.id)[1] as Task, 'failed')
  t.match(sim.run().rollout, { phase: 'paused', reason: /no progress/ })
})

t.test('changing labels or replicas does not resume a rollout that a failure has paused', async (t) => {
  const sim = new RolloutSimulation({ replicas: 4, update: { parallelism: 1, onFailure: 'pause' } }).deploy('hangs').run()
  t.strictSame(sim.deploy('hangs', { labels: { a: '1' } }).run().serving, ['v1', 'v1', 'v1'])
  t.equal(sim.deploy('hangs', { replicas: 6 }).run().serving.length, 5)
  t.equal(sim.rollout.phase, 'paused')
})

t.test('a plain rollback skips an abandoned version, unless no version was ever good', async (t) => {
  const back = (sim: RolloutSimulation) => requestedRollback(sim.tables, sim.web, undefined)
  t.match(back(new RolloutSimulation({ replicas: 2 }).deploy('v2').run(1_000).deploy('v3').run()), {
    rollback: { to: 1 },
  })
  t.match(back(new RolloutSimulation({ replicas: 0 }).deploy('v2').deploy('v3')), { rollback: { to: 2 } })
})

/** From now on, the leader has no newer report of these nodes. */
function stall(sim: RolloutSimulation, nodes = sim.nodeIds): RolloutSimulation {
  const { nowMs } = sim
  const reportedUntilMs = (node: string) => (nodes.includes(node) ? nowMs : Number.POSITIVE_INFINITY)
  sim.silence = Object.assign(() => 0, { reports: { ...instantReports, reportedUntilMs } })
  return sim
}

t.test('a monitor period without a report completes no slot, stops no old task and promotes no canary', async (t) => {
  // Columns: the spec, and the commands that run while no node reports.
  for (const [shape, serving] of [
    [{ replicas: 1 }, ['v2']],
    [{ replicas: 2 }, ['v2', 'v1']],
    [{ replicas: 1, ...served }, ['v1', 'v2']],
    [{ replicas: 2, ...served, update: { canary: { promote: 1_000 } } }, ['v1', 'v2', 'v1']],
  ] as const) {
    const sim = stall(new RolloutSimulation(shape).deploy('v2').run(1_000)).run(20_000)
    t.strictSame([sim.rollout.phase, sim.rollout.done, sim.serving], ['updating', 0, serving])
    t.match(sim.rollout.reason, /waits for node n\d to report|starts 1 canary/)
    sim.silence = () => 0
    t.equal(sim.run().rollout.phase, 'completed')
  }
})

t.test('without a report, a first version is not proven, and a replaced version is not good', async (t) => {
  t.equal(
    stall(new RolloutSimulation({ replicas: 0 }))
      .deploy('v1', { replicas: 1 })
      .run().web.provenVersion,
    undefined,
  )
  t.strictSame(verdicts(stall(new RolloutSimulation({})).deploy('v2').run(20_000).deploy('v3')), ['good', 'unproven'])
})

t.test('a stalled node whose task has passed its monitor period holds up no other slot', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2 }).deploy('v2').run(7_000)
  t.equal(stall(sim, [sim.running(sim.id)[0]?.node ?? '']).run().rollout.phase, 'completed')
})

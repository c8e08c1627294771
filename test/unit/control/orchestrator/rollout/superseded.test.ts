/**
 * Tests a deploy that supersedes a version which is still in its monitor period (unproven), and then has to wait for a
 * dependency. In `RolloutSimulation`, `deploy(command)` updates the service and `run` advances time. `hangs` never gets healthy,
 * `crashes` fails after 3 s, and `wavers` is ready for 1 s only.
 */
import t from 'tap'
import { instantReports } from '../../../../../lib/model/tasks/reports.js'
import { type Task, taskId } from '../../../../../lib/model/tasks/task.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { specOf } from '../bench-cluster.js'
import { RolloutSimulation, running } from './simulation.js'

/**
 * Deploys `command` to the service, and 900 ms later v3, which depends on `api`. A canary of `api` awaits manual promotion, so v3
 * cannot start.
 */
function superseding(command: string): RolloutSimulation {
  const sim = new RolloutSimulation({ replicas: 1, update: { order: 'stop-first' } })
  for (const [op, version] of [
    ['service.create', 'v1'],
    ['service.update', 'v2'],
  ] as const) {
    const spec = specOf('api', running(version, { replicas: 2, update: { canary: { promote: 'manual' } } }))
    sim.apply(...resolveServiceOps(sim.tables, [{ op, id: 'api000000000', spec }]))
    sim.run(60_000)
  }
  return sim
    .deploy(command)
    .run(900)
    .deploy('v3', { dependsOn: ['api'] })
}

const waits = { phase: 'updating', reason: /^waits for the promotion of api$/ }

t.test('the deploy waits without a deadline while the unproven version works', async (t) => {
  t.match(superseding('v2').run().rollout, waits)
})

t.test('the deploy waits without a deadline while the node cannot observe the task', async (t) => {
  const sim = superseding('v2')
  // Make the node report that it has been unable to see the task since now.
  const gaps = new Map([[taskId(sim.running(sim.id)[0] as Task), { sinceMs: sim.nowMs, why: 'the engine is away' }]])
  sim.silence = Object.assign(() => 0, { reports: { ...instantReports, gapsOn: () => gaps } })
  t.match(sim.run().rollout, waits)
})

for (const command of ['hangs', 'crashes', 'wavers'])
  t.test(`it rolls back if the unproven version ${command}`, async (t) => {
    const sim = superseding(command).run()
    t.strictSame([sim.rollout.phase, sim.serving], ['rolled-back', ['v1']])
  })

/**
 * Tests rolling updates while old tasks are still draining their connections. Tasks with the command `streams` take ten minutes
 * to stop.
 *
 * `RolloutSimulation` runs one service: `deploy(command)` updates it, and `run(ms)` advances time. `serving` lists the running
 * tasks' commands; `leastServing` and `mostStarted` are the fewest replicas and the most processes seen. `served` adds a port,
 * which makes start-first the default.
 */
import t from 'tap'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { specOf } from '../bench-cluster.js'
import { RolloutSimulation, running, served } from './simulation.js'

const shape = { ...served, replicas: 3, drainMs: 600_000 }
const options = { first: 'streams' }

t.test('open streams delay neither the next replica nor the replacement of a crashed task', async (t) => {
  const sim = new RolloutSimulation(shape, options).deploy('v2').run(20_000)
  t.strictSame([sim.rollout.phase, sim.serving, sim.mostStarted], ['completed', ['v2', 'v2', 'v2'], 6])
  sim.observe(sim.running(sim.id)[0] as Task, 'failed')
  t.equal(sim.run(10_000).serving.length, 3)
})

t.test('with stop-first or a host port, the update waits for a draining task to stop', async (t) => {
  for (const more of [
    { update: { order: 'stop-first' } },
    { update: { order: 'start-first' }, ports: [{ published: 8080, mode: 'host' }] },
  ] as const) {
    const sim = new RolloutSimulation({ ...shape, ...more }, { ...options, nodes: 6 }).deploy('v2').run(300_000)
    t.equal(sim.serving.filter((command) => command === 'streams').length, 2)
  }
})

t.test('a rollout waits for the capacity of a draining task, and stops no serving task for it', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } } }
  const sim = new RolloutSimulation({ ...shape, task }, { ...options, nodes: 4, cpus: 1 }).deploy('v2').run(2_000_000)
  t.strictSame([sim.rollout.phase, sim.leastServing, sim.mostStarted], ['completed', 3, 4])
})

t.test('draining tasks block further replacements once a namespace runs over twice its task quota', async (t) => {
  const sim = new RolloutSimulation({ replicas: 0 }, options)
  const id = 'app000000000'
  const specAt = (version: number) => specOf('app', running('streams', { ...shape, task: { env: { VERSION: String(version) } } }))
  sim.apply({
    op: 'namespace.create',
    id: 'shop00000000',
    name: 'shop',
    labels: {},
    settings: { allow: ['process'], ports: ['1-65535'], quota: { tasks: 3 } },
  })
  sim.apply(...resolveServiceOps(sim.tables, [{ op: 'service.create', id, namespace: 'shop', spec: specAt(1) }]))
  const counts = [2, 3, 4, 5].map((version) => {
    sim.run(10_000).apply(...resolveServiceOps(sim.tables, [{ op: 'service.update', id, spec: specAt(version) }]))
    return sim
      .run(30_000)
      .tasks(id)
      .filter(({ observed }) => observed === 'running').length
  })
  t.strictSame(counts, [6, 7, 7, 7])
})

import t from 'tap'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { served, World } from './world.js'

const shape = { ...served, replicas: 3, drainMs: 600_000 }
const options = { level: 7, first: 'streams' }

t.test('open streams delay neither the next replica nor the replacement of a crashed task', async (t) => {
  const world = new World(shape, options).deploy('v2').run(20_000)
  t.strictSame([world.rollout.phase, world.serving, world.mostStarted], ['completed', ['v2', 'v2', 'v2'], 6])
  world.observe(world.running(world.id)[0] as Task, 'failed')
  t.equal(world.run(10_000).serving.length, 3)
})

t.test('with stop-first or a host port, a draining task keeps its slot', async (t) => {
  for (const more of [
    { update: { order: 'stop-first' } },
    { update: { order: 'start-first' }, ports: [{ published: 8080, mode: 'host' }] },
  ] as const) {
    const world = new World({ ...shape, ...more }, { ...options, nodes: 6 }).deploy('v2').run(300_000)
    t.equal(world.serving.filter((command) => command === 'streams').length, 2)
  }
})

t.test('a rollout waits for the capacity of a draining task, and stops no serving task for it', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } } }
  const world = new World({ ...shape, task }, { ...options, nodes: 4, cpus: 1 }).deploy('v2').run(2_000_000)
  t.strictSame([world.rollout.phase, world.leastServing, world.mostStarted], ['completed', 3, 4])
})

import t from 'tap'
import { runsGoodProgram } from '../../../../lib/control/orchestrator/program.js'
import { World } from './world.js'

const shape = { replicas: 2, update: { order: 'stop-first' } } as const

t.test('the slots of a trial are stored from level 9, also for a rollout that began earlier', async (t) => {
  const world = new World(shape, { level: 8 }).deploy('v2').run(1_000)
  t.equal(world.rollout.trialSlots, undefined)
  world.apply({ op: 'cluster.level', level: 9 })
  t.strictSame(world.run(1).rollout.trialSlots, [1])
  t.strictSame([world.run().rollout.phase, world.leastServing], ['completed', 1])
})

t.test('a scale-down to one replica keeps a good task until the new version has passed', async (t) => {
  for (const command of ['hangs', 'crashes', 'v2']) {
    const world = new World({ ...shape, replicas: 3 }, { level: 9 }).deploy(command).run(600)
    world.deploy(command, { replicas: 1 }).run()
    t.strictSame([world.serving, world.leastServing], [[command === 'v2' ? 'v2' : 'v1'], 1], command)
  }
})

t.test('a version is good by what it runs, with its environment', async (t) => {
  const world = new World(shape, { level: 9 })
  world
    .deploy('v1', { task: { env: { A: '1' } } })
    .deploy('v1')
    .deploy('v2')
  t.strictSame(
    [1, 2, 3, 4].map((version) => runsGoodProgram(world.tables, world.web, version)),
    [true, false, true, false],
  )
})

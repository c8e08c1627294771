import t from 'tap'
import { refuseDrainOverBudget, refuseUpdateOverBudget } from '../../../../lib/control/orchestrator/index.js'
import { served, World } from './world.js'

const on = (world: World, name: string): number => world.tables.runningOfService(world.id).get(world.named(name).id) ?? 0

t.test('a drain moves one task at a time, replacement first where the order allows it', async (t) => {
  const first = new World({ replicas: 9, ...served }).drain('n1').run(5_000)
  t.strictSame([on(first, 'n1'), first.leastServing, first.mostStarted], [0, 9, 10])
  const plain = new World({ replicas: 9 }).drain('n1').run(5_000)
  t.strictSame([on(plain, 'n1'), plain.leastServing, plain.mostStarted], [0, 8, 9])
  t.strictSame(plain.run().named('n1').drain?.stopped, [])
})

t.test('a task that no other node can take runs until the time is over, and is named', async (t) => {
  const world = new World({ replicas: 2 }, { nodes: 1 }).drain('n1', 20_000)
  t.equal(on(world.run(19_999), 'n1'), 2)
  t.strictSame([on(world.run(1), 'n1'), world.named('n1').drain?.stopped], [0, ['web.1', 'web.2']])
  const unheld = new World({ replicas: 2 }, { nodes: 1 }).drain('n1').run(500)
  t.strictSame([on(unheld, 'n1'), unheld.named('n1').drain?.stopped], [0, ['web.1', 'web.2']], 'at once, unless it is held')
})

t.test('a held task moves when room appears, and stays when the drain is called off', async (t) => {
  const world = new World({}, { nodes: 1 }).drain('n1', 60_000).run(1_000)
  world.node('n2')
  t.strictSame([on(world.run(1_000), 'n2'), world.run().named('n1').drain?.stopped], [1, []])
  const back = new World({}, { nodes: 1 }).drain('n1', 60_000).run(1_000)
  back.apply({ op: 'node.update', id: back.named('n1').id, availability: 'active' })
  t.strictSame([back.run().picture(back.id), back.named('n1').drain], [['1.1 running running'], undefined])
})

t.test('a successor that fails elsewhere is retried slowly while the task keeps serving', async (t) => {
  const world = new World(served, { nodes: 2, first: 'missing n2' }).drain('n1').run(30_000)
  t.equal(on(world, 'n1'), 1)
  t.equal(world.tables.lastGeneration(world.id, 1), 7)
})

t.test('an update and two drains share one budget, and a drain spreads no unproven version', async (t) => {
  const world = new World({ replicas: 9, update: { parallelism: 5 }, availability: { minRunning: 7 } })
  world.deploy('v2').drain('n1').drain('n2').run()
  t.strictSame([world.leastServing, on(world, 'n3'), world.rollout.phase], [7, 9, 'completed'])
  const paused = new World({ replicas: 3 }).deploy('v2').run(1_000).steer('pause').drain('n2').run(2_000)
  t.strictSame([paused.serving, on(paused, 'n2')], [['v2', 'v1', 'v1'], 0])
})

t.test('the budget also covers tasks whose node no longer suits them', async (t) => {
  const shape = { replicas: 6, placement: { constraints: ['node.labels.a == 1'] }, availability: { minRunning: 5 } }
  const world = new World(shape, { labels: { a: '1' } })
  world.apply({ op: 'node.update', id: world.named('n1').id, labels: { a: null } })
  t.strictSame([on(world.run(), 'n1'), world.leastServing, world.serving.length], [0, 5, 6])
})

t.test('a drain or an update that must break the budget is refused', async (t) => {
  const whole = { replicas: 3, availability: { minRunning: 3 } }
  const drain = (world: World) => () => refuseDrainOverBudget(world.tables, world.named('n1'))
  const refusal = { code: 'ERR_SKEIN_PRECONDITION', message: /web has availability\.minRunning 3.*at most 2/ }
  t.throws(drain(new World(whole)), refusal, 'stop-first')
  t.throws(drain(new World({ ...whole, ...served, placement: { maxPerNode: 1 } })), refusal, 'no room')
  t.throws(drain(new World({ ...whole, ...served, mode: 'global' })), refusal, 'global')
  t.doesNotThrow(drain(new World({ ...whole, ...served })))
  const world = new World(whole)
  t.throws(() => refuseUpdateOverBudget(world.tables, world.web, world.specFor('v2')), {
    message: /availability\.minRunning.*at most 2/,
  })
})

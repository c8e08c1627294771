import assert from 'node:assert/strict'
import fc from 'fast-check'
import t from 'tap'
import { rebalancePlanOf, refuseBusyRebalance } from '../../../lib/control/orchestrator/index.js'
import { isTerminal } from '../../../lib/model/tasks/task.js'
import { idOf, PlacementWorld, reserving } from '../../scheduler/placement-world.js'
import type { ServiceShape } from './bench-cluster.js'

const id = idOf('web')
const policy = { placement: { rebalance: true } }

/** All tasks of `web` run on `a`, and `b` has just joined. */
function lopsided(shape: ServiceShape = {}): PlacementWorld {
  const world = new PlacementWorld(['a', { drivers: ['process', 'docker'] }])
  world.put('web', { replicas: 4, ...shape })
  world.join('b', { drivers: ['process', 'docker'] })
  return world
}

const planOf = (world: PlacementWorld) => rebalancePlanOf(world.tables, world.tables.service(id)!, world.nowMs)
const recordOf = (world: PlacementWorld) => world.tables.service(id)?.rebalance
const begin = (world: PlacementWorld): void => world.apply({ op: 'rebalance.begin', id, isAutomatic: false })

/** Plays a requested rebalance, and returns the fewest slots that ran and the most tasks that had not ended. */
function play(world: PlacementWorld): { least: number; most: number } {
  const seen = { least: Number.POSITIVE_INFINITY, most: 0 }
  for (begin(world); recordOf(world)?.state === 'moving'; ) {
    world.plan()
    seen.least = Math.min(seen.least, new Set(world.running(id).map(({ slot }) => slot)).size)
    seen.most = Math.max(seen.most, world.tasks(id).filter(({ observed }) => !isTerminal(observed)).length)
    if (!world.obey()) world.nowMs = world.wakeAtMs() ?? world.nowMs + 1_000
  }
  return seen
}

t.test('a rebalance does what its plan says, replacements first', async (t) => {
  const world = lopsided()
  t.same(planOf(world).moves, [
    { task: 'web.4', from: 'a', to: 'b' },
    { task: 'web.3', from: 'a', to: 'b' },
  ])
  t.same(play(world), { least: 4, most: 5 })
  t.equal(world.where('web'), 'a a b b')
  t.same(world.events(/rebalanc/), ['web rebalancing', 'web rebalanced: 2 tasks moved'])
})

t.test('stop-first moves keep to the budget, and a budget that allows none is refused', async (t) => {
  const update = { order: 'stop-first', parallelism: 0 } as const
  const world = lopsided({ replicas: 8, update, availability: { minRunning: 6 } })
  t.equal(play(world).least, 6)
  t.equal(world.where('web'), 'a a a a b b b b')
  const tight = lopsided({ update, availability: { minRunning: 4 } })
  t.throws(() => refuseBusyRebalance(tight.tables, tight.tables.service(id)!), /minRunning 4 lets none stop/)
})

t.test('what is pinned or packed stays, with its reason', async (t) => {
  const cases: readonly (readonly [ServiceShape, RegExp])[] = [
    [{ task: { image: 'db', mounts: [{ type: 'volume', source: 'd-{{.Task.Slot}}', target: '/d' }] } }, /data on their nodes/],
    [{ task: { image: 'db', mounts: [{ type: 'bind', source: '/srv', target: '/d' }] } }, /data on their nodes/],
    [{ replicas: 1, ports: [{ target: 80, published: 80, mode: 'host' }] }, /ports of their nodes/],
    [{ placement: { strategy: 'binpack', rebalance: true } }, /binpack/],
    [{ mode: 'global' }, /global/],
    [{ mode: { job: { completions: 4, parallel: 4 } } }, /job/],
  ]
  for (const [shape, why] of cases) {
    const world = lopsided({ ...policy, ...shape })
    world.pause(60_000)
    t.match(planOf(world), { count: 0, why })
    t.equal(recordOf(world), undefined)
  }
})

t.test('a replacement that fails, hangs or loses its node stops the rebalance, and the task stays', async (t) => {
  for (const [fault, reason] of [
    ['failed', /on b has ended: now failed/],
    ['starting', /on b did not get ready in time/],
    ['down', /on b has lost its node/],
  ] as const) {
    const world = lopsided()
    const before = world.running(id)
    begin(world)
    world.plan()
    if (fault === 'down') world.nodeState(idOf('b'), 'down')
    else world.observe(world.inSlot(id, 4).at(-1)!, fault)
    world.plan()
    world.nowMs += 61_000
    world.plan()
    world.pause(60_000)
    t.match(recordOf(world), { state: 'stopped', moved: 0, reason })
    t.same(world.running(id), before)
  }
})

t.test('an update takes over from a rebalance, and a scale-down does not fail it', async (t) => {
  for (const [shape, state] of [
    [{ replicas: 4, task: { command: ['v2'] } }, 'stopped'],
    [{ replicas: 2 }, 'done'],
  ] as const) {
    const world = lopsided()
    begin(world)
    world.plan()
    world.put('web', shape)
    t.equal(recordOf(world)?.state, state)
    t.equal(
      world.running(id).filter(({ specVersion }) => specVersion === world.tables.service(id)?.specVersion).length,
      shape.replicas,
    )
  }
})

t.test('the policy waits for a new node, and four times as long after each further loss', async (t) => {
  const world = lopsided(policy)
  for (const waitMs of [15_000, 15_000, 60_000, 240_000]) {
    world.pause(waitMs - 1)
    t.equal(world.where('web'), 'a a a a')
    world.pause(20_000)
    t.equal(world.where('web'), 'a a b b')
    world.nodeState(idOf('b'), 'down')
    world.pause(1_000)
    world.nodeState(idOf('b'), 'ready')
  }
})

t.test('the policy rests for ten minutes after a failed move', async (t) => {
  const world = lopsided(policy)
  world.nowMs += 15_000
  world.plan()
  world.observe(world.inSlot(id, 4).at(-1)!, 'rejected')
  world.pause(599_000)
  t.equal(world.where('web'), 'a a a a')
  world.pause(30_000)
  t.equal(world.where('web'), 'a a b b')
})

t.test('a node keeps the last task that a follower needs', async (t) => {
  const zones = [
    ['a', 'x'],
    ['b', 'x'],
    ['c', 'y'],
  ] as const
  const world = new PlacementWorld(...zones.slice(0, 2).map(([name, zone]) => [name, { labels: { zone } }] as const))
  world.put('web', { replicas: 2, placement: { spread: ['node.labels.zone'] } })
  world.put('side', { replicas: 2, placement: { with: ['web'] } })
  world.join('c', { labels: { zone: 'y' } })
  t.equal(planOf(world).count, 0)
  world.put('side', { replicas: 0 })
  t.equal(planOf(world).count, 1)
})

/** The least number of moves to any layout in which no task could go to a node with two fewer. Tries all layouts. */
function fewestMoves(counts: readonly number[], rooms: readonly number[]): number {
  const search = (layout: readonly number[], left: number): number => {
    if (layout.length < counts.length) {
      const choices = Array.from({ length: Math.min(left, rooms[layout.length]!) + 1 }, (_, count) => count)
      return Math.min(...choices.map((count) => search([...layout, count], left - count)))
    }
    const isEven = layout.every((count, at) => count === rooms[at] || Math.max(...layout) - count < 2)
    return left === 0 && isEven
      ? layout.reduce((sum, count, at) => sum + Math.max(0, counts[at]! - count), 0)
      : Number.POSITIVE_INFINITY
  }
  return search(
    [],
    counts.reduce((a, b) => a + b),
  )
}

t.test('any cluster is evened out by the planned number of moves, which without zones is the fewest', async (t) => {
  const node = fc.record({ cpus: fc.integer({ min: 1, max: 6 }), zone: fc.constantFrom('x', 'y', 'z'), replicas: fc.nat(3) })
  const placements = fc.constantFrom<ServiceShape['placement'] & {}>(
    {},
    {},
    { spread: ['node.labels.zone'] },
    { spread: ['node.labels.zone'], strategy: 'binpack' },
  )
  const property = fc.property(fc.array(node, { minLength: 2, maxLength: 5 }), placements, (nodes, placement) => {
    const world = new PlacementWorld()
    let replicas = 0
    for (const [at, { cpus, zone, replicas: more }] of nodes.entries()) {
      world.join(`n${at}`, { cpus, labels: { zone } })
      if (at === 0 || more === 3) replicas += cpus
      world.put('web', { ...reserving({ cpus: 1 }), replicas, placement })
    }
    const counts = nodes.map((_, at) => world.running(id).filter((task) => world.nodeOf(task) === `n${at}`).length)
    const { count } = planOf(world)
    if (placement.spread === undefined)
      assert.equal(
        count,
        fewestMoves(
          counts,
          nodes.map(({ cpus }) => cpus),
        ),
      )
    assert.equal(play(world).least, replicas)
    assert.deepEqual([recordOf(world)?.state, recordOf(world)?.moved, planOf(world).count], ['done', count, 0])
  })
  t.doesNotThrow(() => fc.assert(property, { numRuns: 40, seed: 41 }))
})

/**
 * Tests rebalancing, which moves running tasks to even out a service across nodes, on request or through `placement.rebalance`.
 *
 * In `PlacementSimulation`, `put` writes a service and lets a minute pass, `join` adds a node, `pause(ms)` lets time pass, and
 * `where` lists the node of each running task. `plan` only runs the planners, and `obey` moves tasks to their desired states.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { rebalancePlanOf, rejectBusyRebalance } from '../../../../lib/control/orchestrator/index.js'
import { isTerminal } from '../../../../lib/model/tasks/task.js'
import { idOf, PlacementSimulation, reserving } from '../../scheduler/placement-simulation.js'
import type { ServiceShape } from './bench-cluster.js'

const id = idOf('web')
const automatic = { placement: { rebalance: true } }

/** All tasks of `web` run on `a`, and `b` has just joined. */
function lopsided(shape: ServiceShape = {}): PlacementSimulation {
  const sim = new PlacementSimulation(['a', { drivers: ['process', 'docker'] }])
  sim.put('web', { replicas: 4, ...shape })
  sim.join('b', { drivers: ['process', 'docker'] })
  return sim
}

const planOf = (sim: PlacementSimulation) => rebalancePlanOf(sim.tables, sim.tables.service(id)!, sim.nowMs)
const recordOf = (sim: PlacementSimulation) => sim.tables.service(id)?.rebalance
const begin = (sim: PlacementSimulation): void => sim.apply({ op: 'rebalance.begin', id, isAutomatic: false })

/** Runs a requested rebalance to its end. Returns the fewest running replicas and the most live tasks seen. */
function play(sim: PlacementSimulation): { least: number; most: number } {
  const seen = { least: Number.POSITIVE_INFINITY, most: 0 }
  for (begin(sim); recordOf(sim)?.state === 'moving';) {
    sim.plan()
    seen.least = Math.min(seen.least, new Set(sim.running(id).map(({ slot }) => slot)).size)
    seen.most = Math.max(seen.most, sim.tasks(id).filter(({ observed }) => !isTerminal(observed)).length)
    if (!sim.obey()) sim.nowMs = sim.wakeAtMs() ?? sim.nowMs + 1_000
  }
  return seen
}

t.test('a rebalance follows its plan, and starts each replacement first', async (t) => {
  const sim = lopsided()
  t.same(planOf(sim).moves, [
    { task: 'web.4', from: 'a', to: 'b' },
    { task: 'web.3', from: 'a', to: 'b' },
  ])
  t.same(play(sim), { least: 4, most: 5 })
  t.equal(sim.where('web'), 'a a b b')
  t.same(sim.events(/rebalanc/), ['web rebalancing', 'web rebalanced: 2 tasks moved'])
})

t.test('stop-first moves respect minRunning, and a rebalance is refused if that allows no move', async (t) => {
  const update = { order: 'stop-first', parallelism: 0 } as const
  const sim = lopsided({ replicas: 8, update, availability: { minRunning: 6 } })
  t.equal(play(sim).least, 6)
  t.equal(sim.where('web'), 'a a a a b b b b')
  const tight = lopsided({ update, availability: { minRunning: 4 } })
  t.throws(() => rejectBusyRebalance(tight.tables, tight.tables.service(id)!), /minRunning 4 lets none stop/)
})

t.test('services that are tied to their nodes or bin-packed are not moved, and the plan gives the reason', async (t) => {
  const cases: readonly (readonly [ServiceShape, RegExp])[] = [
    [{ task: { image: 'db', mounts: [{ type: 'volume', source: 'd-{{.Task.Slot}}', target: '/d' }] } }, /data on their nodes/],
    [{ task: { image: 'db', mounts: [{ type: 'bind', source: '/srv', target: '/d' }] } }, /data on their nodes/],
    [{ replicas: 1, ports: [{ target: 80, published: 80, mode: 'host' }] }, /ports of their nodes/],
    [{ placement: { strategy: 'binpack', rebalance: true } }, /binpack/],
    [{ mode: 'global' }, /global/],
    [{ mode: { job: { completions: 4, parallel: 4 } } }, /job/],
  ]
  for (const [shape, why] of cases) {
    const sim = lopsided({ ...automatic, ...shape })
    sim.pause(60_000)
    t.match(planOf(sim), { count: 0, why })
    t.equal(recordOf(sim), undefined)
  }
})

t.test('a replacement that fails, hangs or loses its node stops the rebalance, and the task stays', async (t) => {
  for (const [fault, reason] of [
    ['failed', /on b has ended: now failed/],
    ['starting', /on b did not get ready in time/],
    ['down', /on b has lost its node/],
  ] as const) {
    const sim = lopsided()
    const before = sim.running(id)
    begin(sim)
    sim.plan()
    if (fault === 'down') sim.nodeState(idOf('b'), 'down')
    else sim.observe(sim.inSlot(id, 4).at(-1)!, fault)
    sim.plan()
    sim.nowMs += 61_000
    sim.plan()
    sim.pause(60_000)
    t.match(recordOf(sim), { state: 'stopped', moved: 0, reason })
    t.same(sim.running(id), before)
  }
})

t.test('an update takes over from a rebalance, and a scale-down does not fail it', async (t) => {
  for (const [shape, state] of [
    [{ replicas: 4, task: { command: ['v2'] } }, 'stopped'],
    [{ replicas: 2 }, 'done'],
  ] as const) {
    const sim = lopsided()
    begin(sim)
    sim.plan()
    sim.put('web', shape)
    t.equal(recordOf(sim)?.state, state)
    t.equal(
      sim.running(id).filter(({ specVersion }) => specVersion === sim.tables.service(id)?.specVersion).length,
      shape.replicas,
    )
  }
})

t.test('automatic rebalancing waits before it uses a new node, and four times as long after each further loss', async (t) => {
  const sim = lopsided(automatic)
  for (const waitMs of [15_000, 15_000, 60_000, 240_000]) {
    sim.pause(waitMs - 1)
    t.equal(sim.where('web'), 'a a a a')
    sim.pause(20_000)
    t.equal(sim.where('web'), 'a a b b')
    sim.nodeState(idOf('b'), 'down')
    sim.pause(1_000)
    sim.nodeState(idOf('b'), 'ready')
  }
})

t.test('automatic rebalancing pauses for ten minutes after a failed move', async (t) => {
  const sim = lopsided(automatic)
  sim.nowMs += 15_000
  sim.plan()
  sim.observe(sim.inSlot(id, 4).at(-1)!, 'rejected')
  sim.pause(599_000)
  t.equal(sim.where('web'), 'a a a a')
  sim.pause(30_000)
  t.equal(sim.where('web'), 'a a b b')
})

t.test('a node keeps the last task that another service needs there through placement.with', async (t) => {
  const zones = [
    ['a', 'x'],
    ['b', 'x'],
    ['c', 'y'],
  ] as const
  const sim = new PlacementSimulation(...zones.slice(0, 2).map(([name, zone]) => [name, { labels: { zone } }] as const))
  sim.put('web', { replicas: 2, placement: { spread: ['node.labels.zone'] } })
  sim.put('side', { replicas: 2, placement: { with: ['web'] } })
  sim.join('c', { labels: { zone: 'y' } })
  t.equal(planOf(sim).count, 0)
  sim.put('side', { replicas: 0 })
  t.equal(planOf(sim).count, 1)
})

/** The least number of moves to any layout in which no task could go to a node with two fewer. Tries all layouts. */
function fewestMoves(counts: readonly number[], capacities: readonly number[]): number {
  const search = (layout: readonly number[], left: number): number => {
    if (layout.length < counts.length) {
      const choices = Array.from({ length: Math.min(left, capacities[layout.length]!) + 1 }, (_, count) => count)
      return Math.min(...choices.map((count) => search([...layout, count], left - count)))
    }
    const isEven = layout.every((count, at) => count === capacities[at] || Math.max(...layout) - count < 2)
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
    const sim = new PlacementSimulation()
    let replicas = 0
    for (const [at, { cpus, zone, replicas: more }] of nodes.entries()) {
      sim.join(`n${at}`, { cpus, labels: { zone } })
      if (at === 0 || more === 3) replicas += cpus
      sim.put('web', { ...reserving({ cpus: 1 }), replicas, placement })
    }
    const counts = nodes.map((_, at) => sim.running(id).filter((task) => sim.nodeOf(task) === `n${at}`).length)
    const { count } = planOf(sim)
    if (placement.spread === undefined)
      assert.equal(
        count,
        fewestMoves(
          counts,
          nodes.map(({ cpus }) => cpus),
        ),
      )
    assert.equal(play(sim).least, replicas)
    assert.deepEqual([recordOf(sim)?.state, recordOf(sim)?.moved, planOf(sim).count], ['done', count, 0])
  })
  await t.resolves(fc.assert(property, { numRuns: 40, seed: 41 }))
})

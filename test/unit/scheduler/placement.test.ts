/**
 * Tests placement rules: binpack, affinity (`with`), anti-affinity (`apartFrom`) and generic resources such as GPUs. A follower
 * is a service that has `placement.with`. In the simulated cluster, `put` creates or updates a service and lets a minute pass,
 * and `where` lists the nodes of its running tasks.
 */
import t from 'tap'
import { blockedUpdateReason, drainOps, dryRun, planShortages } from '../../../lib/control/orchestrator/index.js'
import { type ServiceShape, specOf } from '../control/orchestrator/bench-cluster.js'
import { idOf, PlacementSimulation, reserving } from './placement-simulation.js'

const on = (node: string) => ({ constraints: [`node.hostname == host-${node}`] })
const binpack = { strategy: 'binpack' } as const

t.test('binpack fills one node after the other, and a scale-down empties the last', async (t) => {
  // Each node has 8 CPUs.
  const sim = new PlacementSimulation('a', 'b', 'c')
  sim.put('base', { ...reserving({ cpus: 2 }), placement: on('b') })
  const web = { ...reserving({ cpus: 2 }), placement: binpack }
  sim.put('web', { ...web, replicas: 5 })
  t.equal(sim.where('web'), 'a a b b b')
  sim.put('web', { ...web, replicas: 3 })
  t.equal(sim.where('web'), 'b b b')
})

t.test('binpack packs within each zone, and keeps to maxPerNode', async (t) => {
  const sim = new PlacementSimulation(
    ...['a', 'b', 'c', 'd'].map((name, at) => [name, { labels: { zone: `z${at >> 1}` } }] as const),
  )
  sim.put('web', { replicas: 6, placement: { ...binpack, spread: ['node.labels.zone'], maxPerNode: 2 } })
  t.equal(sim.where('web'), 'a a b c c d')
})

t.test('apartFrom constrains both services, and each reports the reason', async (t) => {
  const sim = new PlacementSimulation('a', 'b')
  sim.put('web', { replicas: 2, placement: { apartFrom: ['db'] } })
  sim.put('db')
  t.equal(sim.pendingReason('db'), 'no suitable node: 2 nodes have a task of web (placement.apartFrom of web)')
  sim.put('web', { replicas: 1, placement: { apartFrom: ['db'] } })
  sim.put('web', { replicas: 3, placement: { apartFrom: ['db'], maxPerNode: 2 } })
  t.same([sim.where('web'), sim.where('db')], ['a a', 'b'])
  t.match(sim.pendingReason('web'), '1 node has a task of db (placement.apartFrom)')
})

t.test('the rules hold between services that one pass places', async (t) => {
  const sim = new PlacementSimulation('a', 'b', 'c')
  sim.put('web', { replicas: 3, placement: { with: ['cache'] } }, { waits: false })
  sim.put('cache', { placement: { apartFrom: ['db'] } }, { waits: false })
  sim.put('db', { replicas: 4 }, { waits: false })
  // Run the planners once, and let the tasks reach their desired states.
  sim.pass()
  sim.obey()
  t.same(['web', 'cache', 'db'].map(sim.where, sim), ['a a a', 'a', 'b b c c'])
})

t.test('a new rule moves only the tasks that break it, and a mistyped rule is rolled back without a stop', async (t) => {
  const sim = new PlacementSimulation('a', 'b', 'c')
  sim.put('db', { placement: on('a') })
  const id = sim.put('web', { replicas: 3 })
  sim.put('web', { replicas: 3, placement: { apartFrom: ['db'] } })
  t.equal(sim.where('web'), 'b b c')
  sim.put('web', { replicas: 3, placement: { with: ['dbb'] } })
  sim.pause(60_000)
  t.match(sim.tables.service(id)?.rollout, { phase: 'rolled-back', rollback: { failure: /dbb, which runs nowhere/ } })
  t.equal(sim.tasks(id).length, 4)
})

t.test('a follower waits for its service, stays through its crash and its update, and follows it', async (t) => {
  const sim = new PlacementSimulation('a', 'b', 'c')
  const web = sim.put('web', { replicas: 2, placement: { with: ['cache'] } })
  t.equal(sim.pendingReason('web'), 'no suitable node: 3 nodes lack a task of cache, which runs nowhere (placement.with)')
  const cache = sim.put('cache')
  for (const task of sim.running(cache)) sim.observe(task, 'failed')
  sim.pause(60_000)
  for (const order of ['start-first', 'stop-first'] as const) sim.put('cache', { task: { command: [order] }, update: { order } })
  sim.put('cache', { replicas: 0 })
  sim.put('cache')
  t.same([sim.where('cache'), sim.where('web'), sim.tasks(web).length], ['a', 'a a', 2])
  sim.put('cache', { placement: on('c') })
  t.equal(sim.where('web'), 'c c')
  sim.put('cache')
  const node = sim.tables.nodeByName('c')!
  sim.apply({ op: 'node.update', id: node.id, availability: 'drain' }, ...drainOps(node, undefined, undefined))
  sim.pause(60_000)
  t.same([sim.where('cache'), sim.where('web')], ['a', 'a a'])
})

t.test('a follower without capacity keeps running, and says why', async (t) => {
  const sim = new PlacementSimulation('a', ['b', { cpus: 1 }])
  sim.put('cache', { placement: on('a') })
  const web = sim.put('web', { ...reserving({ cpus: 2 }), placement: { with: ['cache'] } })
  sim.put('cache', { placement: on('b') })
  t.equal(sim.where('web'), 'a')
  t.match(blockedUpdateReason(sim.tables, sim.running(web)[0]!), {
    code: 'move-blocked',
    detail: /^cannot follow cache: .*lacks CPU/,
  })
})

t.test('a global follower runs on exactly the nodes of its service', async (t) => {
  const sim = new PlacementSimulation('a', 'b', 'c')
  sim.put('side', { mode: 'global', placement: { with: ['web'] } })
  sim.put('web', { replicas: 2 })
  t.equal(sim.where('side'), 'a b')
  sim.put('web', { replicas: 2, placement: on('c') })
  t.equal(sim.where('side'), 'c')
})

t.test('a follower is placed even while its service is scaled to zero', async (t) => {
  const sim = new PlacementSimulation('a', 'b')
  const id = sim.put('api', { ports: [{ published: 8080 }], autoscale: { min: 0, max: 2, requestsPerSecond: 5 } })
  const { version } = sim.tables.service(id)!
  sim.apply({ op: 'service.autoscaled', id, version, from: 1, to: 0, reason: 'idle' })
  sim.put('web', { placement: { with: ['api'] } })
  t.same([sim.where('api'), sim.where('web')], ['', 'a'])
})

t.test('rules that can never be met are rejected with an explanation', async (t) => {
  const sim = new PlacementSimulation('a')
  sim.put('cache', { placement: { with: ['web'] } })
  const cases: readonly (readonly [ServiceShape, RegExp])[] = [
    [{ placement: { with: ['web'] } }, /placement.with: names the service itself/],
    [{ placement: { apartFrom: ['web'] } }, /set placement.maxPerNode to 1/],
    [{ placement: { with: ['db'], apartFrom: ['db'] } }, /db is in placement.with too/],
    [{ placement: { with: ['cache'] } }, /placement.with: .*web → cache → web/],
    [{ dependsOn: ['cache'] }, /dependsOn: .*web → cache → web/],
    [reserving({ generic: { gpu: 0.5 } }), /generic.gpu: expected a whole number/],
    [reserving({ generic: { GPU: 1 } }), /small letters/],
  ]
  for (const [shape, message] of cases) t.throws(() => sim.put('web', shape), message)
})

t.test('generic resources are counted, also through an update and when a node comes back with fewer', async (t) => {
  const sim = new PlacementSimulation(['a', { generic: { gpu: 3 } }], 'b')
  const shape = (word: string) =>
    ({ ...reserving({ generic: { gpu: 1 } }, word), replicas: 3, update: { order: 'start-first' } }) as const
  const id = sim.put('train', shape('v1'))
  sim.put('train', shape('v2'), { waits: false })
  // The peak number of tasks that hold a reservation on node `a`. Even start-first must not exceed its three GPUs.
  let most = 0
  for (let second = 0; second < 60; second++, sim.nowMs += 1_000) {
    sim.plan()
    most = Math.max(
      most,
      [...sim.tables.sharesOfNode(idOf('a'))].reduce((sum, { holding }) => sum + holding, 0),
    )
    sim.obey()
  }
  t.same([most, sim.tables.service(id)?.rollout?.phase], [3, 'completed'])
  const description = { ...sim.tables.nodeByName('a')!.description!, generic: { gpu: 2 } }
  sim.apply({ op: 'node.status', id: idOf('a'), state: 'ready', message: '', description })
  sim.settle()
  t.same([sim.where('train'), sim.pendingReason('train')], ['a a', 'no suitable node: 2 nodes lack gpu (need 1, most free 0)'])
})

t.test('reserving all GPUs needs a node whose GPUs are all free', async (t) => {
  const sim = new PlacementSimulation(['a', { generic: { gpu: 2 } }], ['b', { generic: { gpu: 4 } }], 'c')
  sim.put('small', reserving({ generic: { gpu: 1 } }))
  sim.put('big', { ...reserving({ generic: { gpu: 'all' } }), replicas: 2 })
  sim.put('small', { ...reserving({ generic: { gpu: 1 } }), replicas: 3 })
  t.same([sim.where('small'), sim.where('big')], ['a a', 'b'])
})

t.test('a plan explains each rule, with a remedy', async (t) => {
  const sim = new PlacementSimulation('a')
  sim.put('db')
  const specs = [
    specOf('x', { placement: { with: ['cache'] } }),
    specOf('y', { placement: { apartFrom: ['db'] } }),
    specOf('z', reserving({ generic: { gpu: 1 } })),
  ]
  const work = dryRun(sim.tables.rows(), specs, { version: sim.tables.version, nowMs: sim.nowMs, missing: 'refuse' })
  let next = work.next()
  while (!next.done) next = work.next()
  t.same(
    next.value.map(({ unplaced }) => unplaced?.remedy),
    [
      'start cache, or remove cache from placement.with',
      'remove db from placement.apartFrom',
      'add a node that declares gpu, with skein up --generic-resource gpu=COUNT',
    ],
  )
})

t.test('a node shortage is recorded once for each change, survives a leader change, and resolves', async (t) => {
  const sim = new PlacementSimulation(['a', { generic: { gpu: 1 } }])
  // Lets time pass, and records for which services the cluster lacks nodes. `hasTried` is false for a new leader, whose scheduler
  // has not tried to place the tasks yet.
  const record = (afterMs: number, hasTried = true): void => {
    sim.pause(afterMs)
    const { ops } = planShortages(sim.tables, sim.nowMs, () => hasTried)
    if (ops.length > 0) sim.apply(...ops)
  }
  const shape = { ...reserving({ cpus: 0.5, memoryBytes: 2 ** 28, generic: { gpu: 1 } }), placement: { maxPerNode: 2 } }
  sim.put('side', { mode: 'global', ...reserving({ cpus: 100 }) })
  const id = sim.put('train', { ...shape, replicas: 4 }, { waits: false })
  record(1_000)
  t.same(sim.events(/nodes/), [], 'a short wait is no shortage')
  for (const hasTried of [true, true, false, true]) record(3_000, hasTried)
  const expected = {
    tasks: 3,
    nodes: 2,
    cpus: 1.5,
    memoryBytes: 3 * 2 ** 28,
    generic: { gpu: 3 },
    driver: 'process',
    constraints: [],
  }
  t.same([sim.tables.service(id)?.shortage, [...sim.tables.events.values()].at(-1)?.shortage], [expected, expected])
  for (const name of ['b', 'c']) {
    sim.join(name, { generic: { gpu: 2 } })
    record(1_000)
  }
  t.same(sim.events(/nodes/), [
    'train lacks-nodes: 3 tasks waiting for at least 2 more nodes: 1.5 CPUs, 768 MiB of memory, 3 gpu',
    'train lacks-nodes: 1 task waiting for at least 1 more node: 0.5 CPUs, 256 MiB of memory, 1 gpu',
    'train has-nodes',
  ])
})

/**
 * Tests how the scheduler shares scarce capacity between namespaces: by priority, then by weighted Dominant Resource Fairness
 * (DRF). `TenantCluster` simulates a cluster with the real planners. `write` submits `namespace/service`, `plan` runs the
 * planners, and `settle` also moves tasks to their desired states.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { describeQueuePosition, summaryOf } from '../../../lib/scheduler/index.js'
import { gib, reserving, TenantCluster } from '../protocol/store/tenant-cluster.js'
import { planPlacement } from './plan-placement.js'

/** The number of a service's tasks that have a node. */
const placed = (cluster: TenantCluster, id: string): number => cluster.tasks(id).filter(({ node }) => node !== undefined).length

/** What each task of a namespace reserves, the namespace's weight, and its service's priority, which counts up to 5. */
type Demand = { readonly cpus: number; readonly gibibytes?: number; readonly weight?: number; readonly priority?: number }

/**
 * Creates a namespace with many pending tasks for each demand, then adds one node of the given size. `counts` is the number of
 * tasks that each namespace gets placed.
 */
function contest(demands: readonly Demand[], cpus: number, gibibytes: number, replicas = 30) {
  const cluster = new TenantCluster(
    Object.fromEntries(demands.map(({ weight = 1 }, at) => [`n${at}`, { weight, priorityMax: 5 }])),
  )
  const ids = demands.map(({ cpus, gibibytes, priority = 0 }, at) =>
    cluster.write(`n${at}/app${at}`, { ...reserving(replicas, cpus, gibibytes), priority }),
  )
  cluster.plan()
  cluster.node('node', { cpus, memoryBytes: gibibytes * gib })
  cluster.plan()
  return { cluster, ids, counts: ids.map((id) => placed(cluster, id)) }
}

t.test('capacity goes by priority, then by weighted dominant share', async (t) => {
  const [a, b] = [
    { cpus: 1, gibibytes: 4 },
    { cpus: 3, gibibytes: 1 },
  ]
  // Columns: name, demands, and the tasks that each gets on a node with 9 CPUs and 18 GiB. A namespace's dominant share is the
  // larger of its CPU and memory fractions, divided by its weight. The lowest share gets the next task.
  const cases = [
    ['the example of the DRF paper', [a, b], [3, 2]],
    ['the same in the other order', [b, a], [2, 3]],
    ['weights of 2 and 1', [{ cpus: 1, weight: 2 }, { cpus: 1 }], [6, 3]],
    [
      'priority beats weight',
      [
        { cpus: 1, weight: 9 },
        { cpus: 1, priority: 1 },
      ],
      [0, 9],
    ],
    ['a negative priority comes last', [{ cpus: 1, priority: -1 }, { cpus: 1 }], [0, 9]],
    [
      'a priority counts up to the ceiling',
      [
        { cpus: 3, priority: 5 },
        { cpus: 3, priority: 9 },
      ],
      [2, 1],
    ],
    ['small tasks use what a large task cannot', [{ cpus: 1 }, { cpus: 4, priority: 1 }], [1, 2]],
  ] as const
  for (const [name, demands, counts] of cases) t.strictSame(contest(demands, 9, 18).counts, counts, name)
})

t.test('the result is that of handing out one task at a time', async (t) => {
  const demand = fc.record({
    cpus: fc.integer({ min: 1, max: 9 }),
    gibibytes: fc.integer({ min: 0, max: 9 }),
    weight: fc.constantFrom(1, 2, 4),
    priority: fc.constantFrom(0, 0, 0, 1),
  })
  const property = fc.property(fc.array(demand, { minLength: 2, maxLength: 4 }), (demands) => {
    // With these sizes all shares are exact, so ties are real ties. In a tie, the namespace that was served last goes behind the
    // others.
    const free = { cpus: 32, gibibytes: 64 }
    const lines = demands.map((each) => ({ ...each, count: 0 }))
    const share = ({ cpus, gibibytes, weight, count }: (typeof lines)[number]) =>
      (count * Math.max(cpus / 32, gibibytes / 64)) / weight
    for (let open = [...lines]; open.length > 0;) {
      open = open.sort((x, y) => y.priority - x.priority || share(x) - share(y))
      const line = open.shift()!
      if (line.count === 30 || line.cpus > free.cpus || line.gibibytes > free.gibibytes) continue
      line.count++
      free.cpus -= line.cpus
      free.gibibytes -= line.gibibytes
      open.push(line)
    }
    assert.deepEqual(
      contest(demands, 32, 64).counts,
      lines.map(({ count }) => count),
    )
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 60 }))
})

t.test('very many tasks are shared out in few turns, and spread evenly', async (t) => {
  const cluster = new TenantCluster({ a: { weight: 3, quota: { tasks: 5_000 } }, b: { quota: { tasks: 5_000 } } })
  const nodes = cluster.nodes(4, { cpus: 10 })
  const ids = ['a/web', 'b/web'].map((path) => cluster.write(path, reserving(4_000, 0.01)))
  cluster.planServices()
  t.ok(planPlacement(cluster.tables, 0).ops.length < 500)
  cluster.plan()
  const [a = 0, b = 0] = ids.map((id) => placed(cluster, id))
  t.ok(a + b === 4_000 && Math.abs(a - 3_000) < 90, `${a} and ${b}`)
  const perNode = nodes.map((node) => cluster.tasks(ids[1]!).filter((task) => task.node === node).length)
  t.ok(Math.max(...perNode) - Math.min(...perNode) <= 2, perNode.join())
})

t.test('nothing is preempted, freed capacity goes to the smallest share, and a replacement keeps its capacity', async (t) => {
  const { cluster, ids } = contest([{ cpus: 1 }], 4, 4, 6)
  const [old] = ids as [string]
  cluster.settle()
  const late = cluster.write('default/late', { ...reserving(3, 1), priority: 0 })
  cluster.settle()
  cluster.observe(cluster.running(old)[0]!, 'failed')
  cluster.settleWithin()
  t.strictSame([cluster.running(old).length, cluster.running(late).length], [4, 0])
  cluster.node('more', { cpus: 2 })
  cluster.settle()
  t.strictSame([cluster.running(old).length, cluster.running(late).length], [4, 2])
})

t.test('priorities order the services of a cluster without namespaces', async (t) => {
  const cluster = new TenantCluster({})
  const ids = [cluster.write('default/a', reserving(2, 1)), cluster.write('default/b', { ...reserving(2, 1), priority: 900 })]
  cluster.node('node', { cpus: 3 })
  cluster.plan()
  t.strictSame(
    ids.map((id) => placed(cluster, id)),
    [1, 2],
  )
})

t.test('a report explains the queue position, and names other namespaces only to callers who may see them', async (t) => {
  const { cluster, ids } = contest([{ cpus: 1 }, { cpus: 4, priority: 1 }], 9, 18)
  const [small, large] = ids.map((id) => planPlacement(cluster.tables, 0).explanations.get(`${id}.1`)!)
  t.match([small, large], [{ unplaced: 29 }, { unplaced: 28 }])
  // The flag says whether the caller may see other namespaces.
  t.match(
    describeQueuePosition(small!.queuePosition!, true),
    /waits behind app1 of namespace n1 \(higher priority\).* n0 holds 11%.* n1 holds 89%/,
  )
  t.match(describeQueuePosition(small!.queuePosition!, false), /waits behind tasks of another namespace \(higher priority\)/)
  t.notMatch(describeQueuePosition(small!.queuePosition!, false) + summaryOf(small!), /n1|app1|89/)
  t.match(describeQueuePosition(large!.queuePosition!, false), /first in line.*smaller tasks that fit go first/)
})

t.test('a task that waits for the port of a stopping task is not told its name across namespaces', async (t) => {
  const cluster = new TenantCluster({ shop: { allow: ['process'] } })
  cluster.node('node')
  const listening = { task: { command: ['serve'] }, ports: ['8000:8000'] }
  const old = cluster.write('default/hidden', listening)
  cluster.settle()
  cluster.apply({ op: 'service.remove', id: old })
  cluster.change('shop', { ports: ['8000'] })
  const id = cluster.write('shop/web', listening)
  cluster.plan()
  t.match(summaryOf(planPlacement(cluster.tables, 0).explanations.get(`${id}.1`)!), /by a task of another namespace$/)
})

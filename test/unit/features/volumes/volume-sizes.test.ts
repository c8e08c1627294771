/**
 * Tests how the leader records the volume sizes that nodes report, and enforces a namespace's `volumeBytes` quota. `BenchCluster`
 * runs the real store and planners in memory. Data is "bound" if the cluster has recorded which node has it.
 */
import t from 'tap'
import type { ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { findUnmeasured } from '../../../../lib/features/volumes/disks/problems.js'
import { measuredOps } from '../../../../lib/features/volumes/disks/sizes.js'
import { taskId } from '../../../../lib/model/tasks/task.js'
import { volumeBytesIn } from '../../../../lib/protocol/store/resources/disk/queries.js'
import { BenchCluster, specOf } from '../../control/orchestrator/bench-cluster.js'
import { mounting } from '../../scheduler/data-cluster.js'

const create = { op: 'namespace.create', id: 'team00000000', name: 'team', labels: {} } as const
/** The prefix of the names of this namespace's volumes and services. */
const scope = 'skein-ns.team.team00000000.'

function setUp() {
  const cluster = new BenchCluster()
  const [a = '', b = ''] = cluster.nodes(2, { drivers: ['docker'] })
  cluster.apply(create)
  // Applies a node's report of `sizes`, and returns the number of store operations that it caused. `bindings` names the data that
  // is bound to the node. A directory is named `PATH@SERVICE.REPLICA`.
  const report = (node: string, bindings: readonly string[], sizes: Readonly<Record<string, number | undefined>>): number => {
    const data = Object.entries(sizes).map(([source, sizeBytes]) => ({ source, writers: [], ...(sizeBytes && { sizeBytes }) }))
    const ops = measuredOps(cluster.tables, node, bindings, { data, fillers: [] }, cluster.nowMs)
    if (ops.length > 0) cluster.apply(...ops)
    return ops.length
  }
  const bind = (name: string, node: string) => cluster.apply({ op: 'volume.bind', name, node, hasData: true })
  return { cluster, a, b, report, bind, used: () => volumeBytesIn(cluster.tables, 'team') }
}

t.test('a small change writes nothing, an unknown size keeps the last one, and a removed volume stops counting', async (t) => {
  const { a, report, used } = setUp()
  const name = `${scope}rows`
  t.same(
    [1_000, 1_005, undefined].map((size) => report(a, [], { [name]: size })),
    [1, 0, 0],
  )
  t.equal(used(), 1_000)
  report(a, [], { other: 7 })
  t.equal(used(), 0)
})

t.test('moved, shared and nested data counts once, and unbound data on each node that is up', async (t) => {
  const { cluster, a, b, report, bind, used } = setUp()
  const [rows, cache] = [`${scope}rows`, `${scope}cache`]
  const names = [rows, `/d@${scope}x.1`, `/d@${scope}x.2`, `/d/e@${scope}y.1`]
  for (const name of names) bind(name, a)
  report(a, names, { [rows]: 1_000, '/d': 100, '/d/e': 50, [cache]: 1 })
  report(b, [], { [rows]: 1_000, [cache]: 1 })
  t.equal(used(), 1_102)
  cluster.nodeState(b, 'down')
  t.equal(used(), 1_101)
})

t.test('data that a quota cannot count is a problem', async (t) => {
  const { cluster, a, report, bind } = setUp()
  const titles = () => Array.from(findUnmeasured({ view: cluster.tables } as unknown as ProblemContext), ({ title }) => title)
  const name = `${scope}rows`
  bind(name, a)
  t.same(titles(), [])
  cluster.apply({ op: 'namespace.update', name: 'team', labels: {}, settings: { quota: { volumeBytes: 1 } } })
  t.same(titles(), ['The quota volumeBytes of namespace team does not count the volume rows'])
  report(a, [name], { [name]: 1 })
  t.same(titles(), [])
})

t.test('over the quota, neither an idle task nor the first size of old data stops a service', async (t) => {
  const { cluster } = setUp()
  const [id, source] = ['web000000000', `${scope}rows`]
  cluster.apply(
    { op: 'namespace.update', name: 'team', labels: {}, settings: { quota: { volumeBytes: 1 } } },
    { op: 'service.create', id, namespace: 'team', spec: specOf('web', mounting(1, ['rows'])) },
  )
  cluster.settle()
  const tasks = cluster.tasks(id)
  // The first operation records the size, and any further one stops a task. A first measurement counts as growth only in the
  // service's first two minutes.
  const isStopped = (afterMs: number, idleTasks: readonly string[]): boolean => {
    const report = { data: [{ source, sizeBytes: 2 ** 20, writers: [id], idleTasks }], fillers: [] }
    return measuredOps(cluster.tables, tasks[0]?.node ?? '', [source], report, cluster.nowMs + afterMs).length > 1
  }
  t.same([isStopped(0, []), isStopped(0, tasks.map(taskId)), isStopped(3_600_000, [])], [true, false, false])
})

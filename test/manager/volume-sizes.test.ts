/** What the leader makes of the sizes that nodes report. */
import t from 'tap'
import { measuredOps } from '../../lib/manager/disks/sizes.js'
import { operationOf } from '../../lib/store/command.js'
import { volumeBytesIn } from '../../lib/store/nouns/disk/queries.js'
import { BenchCluster } from '../orchestrator/bench-cluster.js'

const create = { op: 'namespace.create', id: 'team00000000', name: 'team', labels: {} } as const
const scope = 'skein-ns.team.team00000000.'

function site() {
  const cluster = new BenchCluster({ level: 6 })
  const [a = '', b = ''] = cluster.nodes(2, { drivers: ['docker'], supports: 6 })
  cluster.apply(create)
  const report = (node: string, bindings: readonly string[], sizes: Readonly<Record<string, number | undefined>>): number => {
    const data = Object.entries(sizes).map(([source, sizeBytes]) => ({ source, writers: [], ...(sizeBytes && { sizeBytes }) }))
    const ops = measuredOps(cluster.tables, node, bindings, { data, fillers: [] })
    if (ops.length > 0) cluster.apply(...ops)
    return ops.length
  }
  const bind = (name: string, node: string) => cluster.apply({ op: 'volume.bind', name, node, hasData: true })
  return { cluster, a, b, report, bind, used: () => volumeBytesIn(cluster.tables, 'team') }
}

t.test('a small change writes nothing, an unknown size stays, and a removed volume goes', async (t) => {
  const { a, report, used } = site()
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
  const { cluster, a, b, report, bind, used } = site()
  const [rows, cache] = [`${scope}rows`, `${scope}cache`]
  const names = [rows, `/d@${scope}x.1`, `/d@${scope}x.2`, `/d/e@${scope}y.1`]
  for (const name of names) bind(name, a)
  report(a, names, { [rows]: 1_000, '/d': 100, '/d/e': 50, [cache]: 1 })
  report(b, [], { [rows]: 1_000, [cache]: 1 })
  t.equal(used(), 1_102)
  cluster.nodeState(b, 'down')
  t.equal(used(), 1_101)
})

t.test('the quota needs level 6', async (t) => {
  const op = { ...create, settings: { quota: { volumeBytes: 1 } } }
  t.same(operationOf(op).needs?.(op), { what: 'the quota volumeBytes', level: 6 })
  t.equal(operationOf(create).needs?.(create), undefined)
})

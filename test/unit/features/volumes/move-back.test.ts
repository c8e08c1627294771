/**
 * Tests undoing a volume move. A move leaves the old data on the source node as a "spare", and `spare.tried` records that a task
 * has run since. `BenchCluster` is an in-memory cluster store to which the test applies operations directly.
 */
import t from 'tap'
import { returnPlan } from '../../../../lib/features/volumes/transfers/begin.js'
import { BenchCluster } from '../../control/orchestrator/bench-cluster.js'

t.test('a move back warns of the writes that it leaves behind, if a task has run since the move', async (t) => {
  const cluster = new BenchCluster()
  const [old = '', now = ''] = ['h1', 'h2'].map((name) => cluster.node(name, { drivers: ['docker'] }))
  cluster.apply({ op: 'volume.bind', name: 'rows', node: now, hasData: true })
  const record = {
    id: 's',
    kind: 'source',
    names: ['rows'],
    sources: ['rows'],
    node: old,
    nodeName: 'h1',
    sizeBytes: 1,
    atMs: 1,
  } as const
  cluster.tables.write({ kind: 'spare', key: 's', record })
  // `returnPlan` plans the move of the volume `rows` back to its old node.
  t.equal(returnPlan(cluster.tables, 'back', 'rows').warnings, undefined)
  cluster.apply({ op: 'spare.tried', id: 's' })
  t.match(returnPlan(cluster.tables, 'back', 'rows').warnings, [/later writes stay on h2.*skein volume bind rows h2/])
})

/**
 * Tests which nodes a purge waits for. A purge removes a namespace together with its data, and `nextPurgeOps` plans its next
 * step. A volume is unbound if no record assigns it to a node. `TenantCluster` simulates a cluster, here at feature level
 * (protocol version) 6.
 */
import t from 'tap'
import type { ProblemContext } from '../../../../lib/control/manager/problem-context.js'
import { findPurges } from '../../../../lib/features/namespaces/problems.js'
import { awaitedNodes, nextPurgeOps } from '../../../../lib/features/namespaces/purge-plan.js'
import { scopedData } from '../../../../lib/model/data/volume.js'
import { TenantCluster } from './tenant-cluster.js'

t.test('a purge waits for snapshots to be deleted, and for a down node that has unbound volumes', async (t) => {
  const [cluster, namespace, namespaceId] = [new TenantCluster({}, 6), 'shop', 'abcdefghijkl']
  const [{ tables }, node, name] = [cluster, cluster.node('w1'), scopedData({ namespace, namespaceId }, 'data')]
  const awaited = (afterMs = 0) => awaitedNodes(tables, namespace, cluster.nowMs + afterMs).map(({ name }) => name)
  // The node has a volume snapshot (a spare), and reports an unbound volume on its disk. Then the purge begins.
  cluster.apply(
    { op: 'namespace.create', id: namespaceId, name: namespace, labels: {} },
    { op: 'spare.found', id: 'copy', node, names: [name], sources: [name], sizeBytes: 1, atMs: 0 },
    { op: 'disk.measured', node, changed: [{ name, sizeBytes: 1 }], gone: [], holds: [] },
    { op: 'namespace.purge', name: namespace },
  )
  // `spare.drop` requests the snapshot's deletion. The purge waits for the node until `spare.forget` removes the record.
  const drop = { op: 'spare.drop', id: 'copy', kind: 'copy' } as const
  t.strictSame(nextPurgeOps(tables, namespace, 0), [drop])
  cluster.apply(drop)
  t.strictSame([nextPurgeOps(tables, namespace, 0), awaited()], [[], ['w1']])
  cluster.apply({ op: 'spare.forget', id: 'copy' })
  t.strictSame(awaited(), [])
  cluster.apply({ op: 'node.status', id: node, state: 'down', message: '' })
  // After a day, the purge no longer waits for the down node.
  t.strictSame([awaited(), awaited(24 * 3_600_000)], [['w1'], []])
  const context: Pick<ProblemContext, 'view' | 'nowMs'> = { view: tables, nowMs: cluster.nowMs }
  // The wait is reported as an alert.
  t.match([...findPurges(context as ProblemContext)], [{ title: /purge of namespace shop/, detail: 'data on w1 which is down' }])
})

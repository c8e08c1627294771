/**
 * Tests that pinning a volume snapshot, which exempts it from retention, respects the namespace's snapshot quota. The `spare` row
 * is a finished snapshot, and the `transfer` row is one that is being taken. With `keep: 1` the new one would replace the old,
 * but pinning either would leave two under a quota of one.
 *
 * `BenchCluster` simulates a cluster with real tables, here at feature level (protocol version) 8.
 */
import t from 'tap'
import { BenchCluster } from '../../control/orchestrator/bench-cluster.js'

t.test('a pin cannot take a namespace past its quota of snapshots', async (t) => {
  for (const id of ['old', 'new']) {
    const cluster = new BenchCluster({ level: 8 })
    const at = { node: cluster.node('h1', { supports: 8 }), nodeName: 'h1' }
    cluster.apply({ op: 'namespace.create', id: 'ns1', name: 'shop', labels: {}, settings: { quota: { volumeCopies: 1 } } })
    const common = { kind: 'copy', names: ['rows'], namespace: 'shop' } as const
    cluster.tables.write({
      kind: 'spare',
      key: 'old',
      record: { ...common, ...at, id: 'old', sources: ['rows'], sizeBytes: 1, atMs: 1 },
    })
    const progress = {
      pass: 0,
      isCaughtUp: false,
      interruptions: 0,
      copiedBytes: 0,
      totalBytes: 0,
      reason: '',
      startedAtMs: 2,
      phaseAtMs: 2,
    }
    const record = { ...common, ...progress, id: 'new', parts: [], from: at, to: at, keep: 1, phase: 'copying' } as const
    cluster.tables.write({ kind: 'transfer', key: 'new', record })
    t.throws(() => cluster.apply({ op: 'spare.pin', id, isPinned: true }), { message: /over the quota volumeCopies/ }, id)
    cluster.apply({ op: 'transfer.forget', id: 'new' }, { op: 'spare.pin', id: 'old', isPinned: true })
    t.equal(cluster.tables.dataCopy('old')?.isPinned, true, 'the pin is allowed once no other snapshot is being taken')
  }
})

/**
 * Tests which data the leader includes in an off-site backup. A binding records which node has a volume or directory.
 * `clusterOfThree` is a simulated cluster, and `mounting(replicas, sources)` describes a service
 * with those mounts.
 */
import t from 'tap'
import { planCopyCleanup } from '../../../../../lib/control/orchestrator/volumes/plan-copy-cleanup.js'
import { omissionsOf } from '../../../../../lib/features/backup/leader/left-out.js'
import { describeBindings, pausedTasks, savedBindings } from '../../../../../lib/features/backup/leader/plan.js'
import type { Mount } from '../../../../../lib/model/data/mount.js'
import { clusterOfThree, mounting } from '../../../scheduler/data-cluster.js'

t.test('every writable mount is backed up, or else reported with the reason', async (t) => {
  // Each row has a mount, and the reason with which it must be reported as left out, if any.
  const cases: readonly (readonly [mount: object, reason?: RegExp])[] = [
    [{ type: 'volume', source: 'rows' }],
    [{ type: 'bind', source: '/srv/made', createSource: true }],
    [{ type: 'bind', source: '/etc', readOnly: true }, /^\/etc is a path of the host/],
    [{ type: 'bind', source: '/run/docker.sock' }],
    [{ type: 'tmpfs' }],
    [{ type: 'volume' }, /anonymous/],
    [{ type: 'volume', source: 'nfs', driverOptions: { type: 'nfs' } }, /network storage/],
    [{ type: 'volume', source: 'cache', shared: true }, /shared/],
    [{ type: 'volume', source: 'of-{{.Node.Hostname}}' }, /bound to no node/],
    [{ type: 'bind', source: '/srv/files' }, /^\/srv\/files is a path of the host/],
  ]
  const { cluster } = clusterOfThree()
  const mounts = cases.map(([mount], at) => ({ ...mount, target: `/${at}` }) as Mount)
  cluster.service('app', { replicas: 1, task: { image: 'app', mounts } })
  cluster.settle()
  // The callback gives the VOLUME paths of the image.
  const leftOut = omissionsOf(cluster.tables, () => ['/0', '/0/inner', '/own'])
  const expected = cases.flatMap(([, why], at) => (why === undefined ? [] : { mount: `/${at}`, why }))
  t.match(leftOut, [...expected, { mount: '/own', why: /image's own VOLUME/ }])
  t.equal(leftOut.length, expected.length + 1)
  t.same(savedBindings(cluster.tables), ['/srv/made@app.1', 'rows'])
})

t.test('each slot has its own data, an outer directory holds an inner one, and only writers pause', async (t) => {
  const { cluster } = clusterOfThree()
  cluster.service('db', mounting(2, ['db-{{.Task.Slot}}']))
  cluster.service('files', mounting(1, ['/srv/a/b', '/srv/a', '/srv/ab']))
  cluster.settle()
  cluster.service('reader', mounting(1, ['db-1'], { readOnly: true }))
  cluster.settle()
  const names = savedBindings(cluster.tables)
  // A directory is named `PATH@SERVICE.REPLICA`. `heldBy` is the outer directory whose archive includes it.
  t.same(
    describeBindings(cluster.tables, names).map(({ name, services, heldBy }) => [name, services.join(), heldBy]),
    [
      ['/srv/a/b@files.1', 'files', '/srv/a@files.1'],
      ['/srv/a@files.1', 'files', undefined],
      ['/srv/ab@files.1', 'files', undefined],
      ['db-1', 'db,reader', undefined],
      ['db-2', 'db', undefined],
    ],
  )
  t.same(pausedTasks(cluster.tables, names), ['db.1', 'db.2', 'files.1'])
})

t.test("a backup's temporary snapshot is kept after an export's has expired", async (t) => {
  const { cluster } = clusterOfThree()
  cluster.service('db', mounting(1, ['rows']))
  cluster.settle()
  const { node = '', nodeName = '' } = cluster.tables.volume('rows') ?? {}
  const plan = {
    kind: 'copy',
    names: ['rows'],
    parts: [{ source: 'rows' }],
    from: { node, nodeName },
    to: { node, nodeName },
  } as const
  // Record two finished snapshots, which differ only in their ids.
  for (const id of ['export', 'backup-1'])
    cluster.apply(
      { op: 'transfer.begin', id, ...plan },
      { op: 'transfer.step', id, from: 'preparing', to: 'syncing' },
      { op: 'transfer.finish', id, pass: 1, marks: {} },
    )
  // A day later, the cleanup deletes (`spare.drop`) only the export's snapshot.
  t.same(
    [...planCopyCleanup(cluster.tables, cluster.nowMs + 86_400_000)].flatMap(({ ops }) => ops),
    [{ op: 'spare.drop', id: 'export', kind: 'copy' }],
  )
})

/**
 * Tests scheduled volume snapshots ("copies", or "spares" in operations): their schedules and retention (`keep`), even while no
 * task runs, and how the store's list is reconciled with the volumes in the Docker engines. A "transfer" takes a snapshot. Its
 * "note" is metadata in the label of a second volume, from which a lost record can be rebuilt. A pinned snapshot is exempt from
 * retention.
 *
 * `BenchCluster` is a simulated cluster. `mounting(replicas, sources)`
 * is a spec that mounts these volumes.
 */
import t from 'tap'
import { planCopies } from '../../../../../lib/control/orchestrator/volumes/plan-copies.js'
import { keepOf, overdueCopies, tasksToPrepare } from '../../../../../lib/control/orchestrator/volumes/schedules.js'
import { planSpace } from '../../../../../lib/control/orchestrator/volumes/snapshot-space.js'
import { WaitingBackups } from '../../../../../lib/features/backup/leader/waiting-backups.js'
import {
  foundOps,
  missingCopies,
  missingMetadata,
  orphanedMetadata,
  outdatedMetadata,
} from '../../../../../lib/features/volumes/disks/copies.js'
import { copyVolumeOf, metadataLabel, metadataVolumeOf } from '../../../../../lib/model/data/copy-volume.js'
import type { DataCopy, Transfer } from '../../../../../lib/model/data/transfer.js'
import { isActive } from '../../../../../lib/model/data/transfer.js'
import { volumeMetrics } from '../../../../../lib/peer/status/workload-metrics.js'
import { copiesOf } from '../../../../../lib/protocol/store/resources/transfer/queries.js'
import { mounting } from '../../../scheduler/data-cluster.js'
import { BenchCluster } from '../bench-cluster.js'

const engine = { drivers: ['docker'] }
const scheduled = (replicas: number, sources: readonly string[], keep: number, cron = '* * * * *') => ({
  ...mounting(replicas, sources),
  placement: { constraints: ['node.hostname==host-home'] },
  backup: { cron, keep },
})

/** Two nodes: services run on `home`, and their snapshots go to `far`. `holders` names the node of each snapshot of a volume. */
function site() {
  const cluster = new BenchCluster()
  const { tables } = cluster
  const [home, far] = ['home', 'far'].map((name) => cluster.node(name, engine)) as [string, string]
  const plan = () => [...planCopies(tables, { nowMs: cluster.nowMs, wallMs: cluster.nowMs })].flatMap(({ ops }) => ops)
  /** Advances by this many minutes, and completes every snapshot that begins. Returns the number of attempts. */
  const minutes = (count: number): number => {
    let attempts = 0
    cluster.settle()
    for (let minute = 0; minute < count; minute++) {
      cluster.nowMs += 60_000
      for (let ops = plan(); ops.length > 0 && attempts < 100; ops = plan()) {
        attempts += ops.length
        cluster.apply(...ops)
        for (const { id } of [...tables.transfers()].filter(isActive))
          cluster.apply(
            { op: 'transfer.step', id, from: 'preparing', to: 'syncing' },
            { op: 'transfer.finish', id, pass: 1, marks: {} },
          )
        cluster.nowMs += 1
      }
    }
    return attempts
  }
  return {
    cluster,
    tables,
    home,
    far,
    minutes,
    plan,
    holders: (name: string) => copiesOf(tables, name).map(({ nodeName }) => nodeName),
  }
}

t.test('a snapshot that is due lets a waiting backup go first, and begins if that backup is gone', async (t) => {
  const { cluster, tables, minutes } = site()
  cluster.service('db', scheduled(1, ['rows', 'wal'], 3))
  minutes(1)
  cluster.nowMs += 60_000
  // `claim` announces that an off-site backup waits for these volumes. A claim expires unless it is repeated.
  const waiting = new WaitingBackups({ now: () => cluster.nowMs })
  const steps = () => [...planCopies(tables, { nowMs: cluster.nowMs, wallMs: cluster.nowMs }, waiting.has)]
  waiting.claim(['other'])
  t.match(steps(), [{ ops: [{ op: 'transfer.begin' }] }])
  waiting.claim(['wal'])
  t.same(steps(), [{ ops: [], wakeAtMs: cluster.nowMs + 1_000 }])
  cluster.nowMs += 5_000
  t.match(steps(), [{ ops: [{ op: 'transfer.begin' }] }])
})

t.test('every slot of a stopped service keeps its schedule and its retention', async (t) => {
  const { cluster, tables, minutes, holders } = site()
  const db = cluster.service('db', scheduled(2, ['db-{{.Task.Slot}}'], 6))
  minutes(1)
  cluster.update(db, scheduled(0, ['db-{{.Task.Slot}}'], 6))
  t.equal(minutes(7), 14)
  t.same([holders('db-1').length, holders('db-2').length], [6, 6])
  cluster.apply({ op: 'service.remove', id: db })
  t.same([minutes(1), keepOf(tables, ['db-1'])], [0, 6], 'the retention outlasts the service')
})

t.test('a shared volume gets one snapshot, with the largest `keep`, after the `before` hook of each service', async (t) => {
  const { cluster, tables, minutes, holders } = site()
  cluster.service('one', scheduled(1, ['rows'], 2))
  cluster.service('two', scheduled(1, ['rows'], 5))
  t.same([minutes(7), holders('rows').length, tasksToPrepare(tables, { names: ['rows'] }).length], [7, 5, 2])
})

t.test('frequent snapshots of one volume neither suppress nor evict those of a schedule with more volumes', async (t) => {
  const { cluster, far, minutes, holders } = site()
  cluster.service('often', scheduled(1, ['aa'], 3))
  cluster.service('seldom', scheduled(1, ['aa', 'bb'], 3, '*/5 * * * *'))
  t.same([minutes(20), holders('bb').length], [20, 3])
  cluster.nodeState(far, 'down')
  t.equal(minutes(10), 10, 'a failed attempt is not repeated before its time')
})

t.test('snapshots on a lost node do not count towards `keep`', async (t) => {
  const { cluster, far, minutes, holders } = site()
  cluster.service('db', scheduled(1, ['rows'], 3))
  minutes(1)
  const third = cluster.node('third', engine)
  cluster.nodeState(far, 'down')
  minutes(2)
  cluster.nodeState(far, 'ready')
  cluster.nodeState(third, 'down')
  minutes(1)
  t.same(holders('rows'), ['far', 'third', 'third', 'far'])
  minutes(2)
  t.same(holders('rows'), ['far', 'far', 'far'])
})

t.test('a volume that has missed its schedule is overdue until its next snapshot', async (t) => {
  const { cluster, tables, minutes } = site()
  cluster.service('db', scheduled(1, ['rows'], 3))
  minutes(1)
  t.equal(overdueCopies(tables, cluster.nowMs).size, 0)
  cluster.nowMs += 99_999
  t.match(volumeMetrics(tables, cluster.nowMs), {
    skein_volume_copy_overdue: [{ labels: { volume: 'rows' }, value: 1 }],
    skein_volume_copy_age_seconds: [{ value: 100 }],
  })
  minutes(1)
  t.equal(overdueCopies(tables, cluster.nowMs).size, 0)
})

t.test(
  'a snapshot is rediscovered from its metadata, and is missing only if a listing newer than its record lacks it',
  async (t) => {
    const { cluster, tables, home, far, minutes } = site()
    cluster.service('db', scheduled(1, ['rows'], 2))
    minutes(1)
    const before = [...tables.dataCopies()]
    const { id = '', atMs } = before[0] ?? {}
    const data = { name: copyVolumeOf(id), labels: {} }
    // The functions below take one node's inventory: the `volumes` that its engine has listed, and the snapshot records from
    // `before` that listing. `missingMetadata` returns the notes to write, `missingCopies` the records without data, and `foundOps`
    // the operations that recreate lost records.
    const metadata = missingMetadata(tables, { node: far, before, volumes: [data] })[0]?.note ?? ''
    const metadataVolume = (change = {}) => ({
      name: metadataVolumeOf(id),
      labels: { [metadataLabel]: JSON.stringify({ ...JSON.parse(metadata), ...change }) },
    })
    t.same(missingCopies(tables, { node: far, before, volumes: [] }), before)
    t.same(missingCopies(tables, { node: far, before: [], volumes: [] }), [])
    t.same(missingCopies(tables, { node: home, before, volumes: [] }), [])

    cluster.apply({ op: 'spare.forget', id })
    const ignored = {
      'an incomplete copy': [data],
      'a note alone': [metadataVolume()],
      'a damaged note': [data, { ...metadataVolume(), labels: { [metadataLabel]: '{' } }],
      "another cluster's copy": [data, metadataVolume({ clusters: ['other'] })],
      'a source without a name': [data, metadataVolume({ sources: ['/srv'] })],
      'a path that nothing has bound': [data, metadataVolume({ names: ['/srv@db.1'], sources: ['/srv'] })],
      'two namespaces': [data, metadataVolume({ names: ['rows', 'skein-ns.a.b.rows'] })],
    }
    for (const [what, volumes] of Object.entries(ignored)) t.same(foundOps(tables, { node: far, before: [], volumes }), [], what)
    t.same(orphanedMetadata(tables, { node: far, before: [], volumes: [metadataVolume()] }), [metadataVolumeOf(id)])
    const full = { node: far, before: [], volumes: [data, metadataVolume()] }
    t.same(foundOps(tables, { ...full, before }), [], 'a snapshot that was deleted during the listing is not rediscovered')
    cluster.apply(...foundOps(tables, full))
    t.match(copiesOf(tables, 'rows'), [{ id, atMs, keep: 2, nodeName: 'far' }])
    t.same([foundOps(tables, full), orphanedMetadata(tables, full)], [[], []])
  },
)

t.test('only the first attempt after a successful snapshot postpones the overdue alert', async (t) => {
  for (const [afterMs, overdue] of [
    [99_999, 0],
    [600_000, 1],
  ] as const) {
    const { cluster, tables, minutes, plan } = site()
    cluster.service('db', scheduled(1, ['rows'], 3))
    minutes(1)
    cluster.nowMs += afterMs
    cluster.apply(...plan())
    t.equal(overdueCopies(tables, cluster.nowMs).size, overdue)
  }
})

t.test('an engine that starts once without its disk loses neither an undo snapshot nor replaced data', async (t) => {
  const { cluster, tables, far } = site()
  const common = { names: ['rows'], sources: ['rows'], node: far, nodeName: 'far', sizeBytes: 1, atMs: 1 }
  // An undo snapshot holds what a restore has overwritten. `replaced` data is what a restore has left behind on a node.
  const undo: DataCopy = { ...common, id: 'r-undo', kind: 'copy', isUndo: true, expiresAtMs: 9 }
  const replaced: DataCopy = { ...common, id: 'r', kind: 'replaced' }
  for (const record of [undo, replaced]) tables.write({ kind: 'spare', key: record.id, record })
  const data = { name: copyVolumeOf(undo.id), labels: {} }
  const inventory = { node: far, before: [...tables.dataCopies()], volumes: [data] }
  const metadata = {
    name: metadataVolumeOf(undo.id),
    labels: { [metadataLabel]: missingMetadata(tables, inventory)[0]?.note ?? '' },
  }
  t.same(missingCopies(tables, inventory), [replaced])
  t.same(missingCopies(tables, { ...inventory, volumes: [] }), [undo])
  cluster.apply({ op: 'spare.forget', id: undo.id })
  cluster.apply(...foundOps(tables, { node: far, before: [], volumes: [data, metadata] }))
  t.same([tables.dataCopy(undo.id), copiesOf(tables, 'rows')], [{ ...undo, isFound: true }, []])
})

t.test('the only engine keeps its own scheduled snapshots, unless a second one is merely away', async (t) => {
  // The node that gets the first snapshot, or why there is none. The second node has these properties, and is drained.
  const firstAttempt = (other: object) => {
    const cluster = new BenchCluster()
    cluster.node('home', engine)
    const id = cluster.node('other', other)
    cluster.service('db', scheduled(1, ['rows'], 3))
    cluster.settle()
    cluster.apply({ op: 'node.update', id, availability: 'drain' })
    cluster.nowMs += 60_000
    const [op] = [...planCopies(cluster.tables, { nowMs: cluster.nowMs, wallMs: cluster.nowMs })].flatMap(({ ops }) => ops)
    return op?.op === 'transfer.begin' && (op.failure ?? op.to.nodeName)
  }
  t.equal(firstAttempt({ drivers: ['process'] }), 'home')
  t.match(firstAttempt({ drivers: ['docker'] }), /^no other node/)
})

t.test('a pinned snapshot survives the schedule, a full disk and the loss of its record', async (t) => {
  const { cluster, tables, far, minutes, plan } = site()
  cluster.service('db', scheduled(1, ['rows'], 2))
  minutes(1)
  const [{ id }] = copiesOf(tables, 'rows') as [DataCopy]
  cluster.apply({ op: 'spare.pin', id, isPinned: true })
  minutes(4)
  t.same(
    copiesOf(tables, 'rows').map((copy) => copy.id === id),
    [false, false, true],
  )

  const data = { name: copyVolumeOf(id), labels: {} }
  const [{ note = '' } = {}] = missingMetadata(tables, { node: far, before: [...tables.dataCopies()], volumes: [data] })
  const volumes = [data, { name: metadataVolumeOf(id), labels: { [metadataLabel]: note } }]
  cluster.apply({ op: 'spare.forget', id })
  cluster.apply(...foundOps(tables, { node: far, before: [], volumes }))
  t.equal(tables.dataCopy(id)?.isPinned, true)

  for (const { id } of [...tables.dataCopies()].filter(({ isDropped }) => isDropped)) cluster.apply({ op: 'spare.forget', id })
  for (const copy of copiesOf(tables, 'rows')) tables.write({ kind: 'spare', key: copy.id, record: { ...copy, sizeBytes: 10 } })
  cluster.nowMs += 60_000
  cluster.apply(...plan())
  const transfer = [...tables.transfers()].find(isActive) as Transfer
  // `planSpace` chooses snapshots to delete when the last argument's bytes are lacking. The newest and the pinned one must stay.
  t.match(planSpace(tables, transfer, 'incomplete', 10).deleted, [{ id: copiesOf(tables, 'rows')[1]?.id }])
  t.same(planSpace(tables, transfer, 'incomplete', 20), { deleted: [], lackingBytes: 20 })
})

t.test('a snapshot’s metadata is outdated once the snapshot is pinned or unpinned', async (t) => {
  const { cluster, tables, far, minutes } = site()
  cluster.service('db', scheduled(1, ['rows'], 2))
  minutes(1)
  const [{ id }] = copiesOf(tables, 'rows') as [DataCopy]
  const data = { name: copyVolumeOf(id), labels: {} }
  const inventoryOf = (...metadata: (typeof data)[]) => ({
    node: far,
    before: [...tables.dataCopies()],
    volumes: [data, ...metadata],
  })
  const newMetadata = () => ({
    name: metadataVolumeOf(id),
    labels: { [metadataLabel]: missingMetadata(tables, inventoryOf())[0]?.note ?? '' },
  })
  for (const isPinned of [true, false]) {
    const metadata = newMetadata()
    t.same(outdatedMetadata(tables, inventoryOf(metadata)), [])
    cluster.apply({ op: 'spare.pin', id, isPinned })
    t.same(outdatedMetadata(tables, inventoryOf(metadata)), [metadata.name])
    t.same(outdatedMetadata(tables, inventoryOf(newMetadata())), [])
  }
})

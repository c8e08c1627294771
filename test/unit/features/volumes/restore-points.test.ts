/**
 * Tests a volume's restore points (its snapshots and the off-site backups that include it), the alerts ("problems") about them,
 * and which snapshots are deleted to free disk space.
 *
 * `BenchCluster` runs the real store and planners in memory. In its operations, a transfer of the kind `copy` takes a snapshot, a
 * "spare" is a stored snapshot, and a "run" is one off-site backup.
 */
import t from 'tap'
import { planSpace } from '../../../../lib/control/orchestrator/volumes/snapshot-space.js'
import { unsavedData } from '../../../../lib/features/backup/leader/status.js'
import { restoreHint } from '../../../../lib/features/volumes/transfers/data-hints.js'
import { finishLocal, lackBeforeCopy } from '../../../../lib/features/volumes/transfers/local-snapshots.js'
import { leavingSpace, makeSpace } from '../../../../lib/features/volumes/transfers/snapshot-costs.js'
import { checksumOf } from '../../../../lib/model/data/known-backups.js'
import type { KnownBackup } from '../../../../lib/model/data/off-site.js'
import type { Transfer } from '../../../../lib/model/data/transfer.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { restorePointsOf } from '../../../../lib/protocol/store/resources/backup/restore-points.js'
import { BenchCluster } from '../../control/orchestrator/bench-cluster.js'
import { mounting } from '../../scheduler/data-cluster.js'
import { findAll, problemContextOf } from '../problems/problem-context.js'

const gib = 2 ** 30
const { signal } = new AbortController()
const modes = /command .* live .* skip/
const specOf = (keep: number) => ({
  ...mounting(1, ['rows', 'wal']),
  placement: { constraints: ['node.hostname==host-home'] },
  backup: { cron: '0 0 1 1 *', keep },
})
const finish = (id: string): Op => ({ op: 'transfer.finish', id, pass: 1, marks: {} })

/**
 * Three nodes. `db` (volumes `rows` and `wal`) and `web` (`uploads`) run on `home`. Snapshots are 1 GiB, and go to `far` by
 * default.
 */
function setUp({ keep = 24 } = {}) {
  const cluster = new BenchCluster()
  const { tables } = cluster
  const nodeNamed = (nodeName: string) => ({ node: cluster.node(nodeName, { drivers: ['docker'] }), nodeName })
  const [home, far, third] = [nodeNamed('home'), nodeNamed('far'), nodeNamed('third')]
  const db = cluster.service('db', specOf(keep))
  cluster.service('web', { ...mounting(1, ['uploads']), placement: specOf(keep).placement })
  cluster.settle()
  const begin = (id: string, { isManual = false, to = far, names = ['rows', 'wal'] } = {}): Transfer => {
    cluster.nowMs += 1_000
    const plan = { id, names, parts: names.map((source) => ({ source })), from: home, to, keep }
    cluster.apply(
      { op: 'transfer.begin', kind: 'copy', ...plan, ...(!isManual && { scheduledAtMs: cluster.nowMs }) },
      { op: 'transfer.step', id, from: 'preparing', to: 'syncing' },
      { op: 'transfer.report', id, pass: 1, totalBytes: gib },
    )
    return tables.transfer(id) as Transfer
  }
  const snapshot = (...args: Parameters<typeof begin>) => cluster.apply(finish(begin(...args).id))
  const backUp = (run: string, names: readonly string[], more: Partial<KnownBackup> = {}): void => {
    cluster.nowMs += 1_000
    const saved = names.map((binding) => checksumOf({ binding }))
    cluster.apply({ op: 'backups.remember', backup: { run, target: 'T', atMs: cluster.nowMs, saved, ...more } })
  }
  /** A leader whose node reports this disk, and deletes dropped snapshots at once. */
  const depsWith = (usedBytes: number, freeBytes: number, sizeBytes = 100 * gib) =>
    ({
      clock: { now: () => 0 },
      engines: {
        call: async (_node: string, method: string) =>
          method === 'surveyData' ? { places: [{ usedBytes }], engineDisk: { freeBytes, sizeBytes } } : [],
        within: (_ms: number, work: (overdue: AbortSignal) => unknown) => work(signal),
      },
      store: {
        view: () => tables,
        submit: async (ops: readonly Op[]) =>
          cluster.apply(
            ...ops,
            ...ops.flatMap((op): Op[] => (op.op === 'spare.drop' ? [{ op: 'spare.forget', id: op.id }] : [])),
          ),
      },
    }) as never
  const ids = (name = 'rows') => restorePointsOf(tables, name).map(({ id }) => id)
  const problems = (topic: string) => findAll(problemContextOf(cluster)).filter(({ id }) => id.startsWith(`${topic}/`))
  return { cluster, tables, db, home, third, begin, snapshot, backUp, depsWith, ids, problems }
}

t.test('a volume lists its snapshots and the backups that hold it, newest first', async (t) => {
  const { cluster, tables, snapshot, backUp, ids } = setUp()
  const good = { run: 'of-0.6.0', target: 'T', atMs: cluster.nowMs, sizeBytes: 1 }
  cluster.apply({ op: 'backups.record', history: { good, saved: [checksumOf({ binding: 'rows' })] } })
  snapshot('snap')
  t.same(ids(), ['snap', 'of-0.6.0'])
  backUp('complete', ['rows', 'wal'])
  t.same(unsavedData(tables), ['uploads'])
  backUp('partial', ['uploads'], { isIncomplete: true })
  t.same([ids(), ids('uploads'), unsavedData(tables)], [['complete', 'snap', 'of-0.6.0'], ['partial'], []])
  for (let count = 0; count < 40; count++) backUp(`partial-${count}`, ['uploads'], { isIncomplete: true })
  t.same([ids(), ids('uploads').length], [['complete', 'snap'], 30])
  cluster.apply({ op: 'backups.forget', runs: ['complete'] })
  t.same([ids(), unsavedData(tables)], [['snap'], ['rows', 'wal']])
})

t.test('the hint for a task on a lost node names a backup, unless a snapshot is newer', async (t) => {
  const { cluster, tables, db, snapshot, backUp } = setUp()
  const task = cluster.tasks(db)[0] as Task
  const node = (id: string) => (id === task.node ? { ...tables.node(id), state: 'down' } : tables.node(id))
  const view = new Proxy(tables, { get: (target, key) => (key === 'node' ? node : Reflect.get(target, key)) })
  const hint = () => restoreHint(view, task, cluster.nowMs)
  backUp('first', ['rows'])
  t.match(hint(), /^; an off-site backup .*restore rows --from URL --run first/)
  snapshot('snap')
  t.match(hint(), /the newest snapshot .* without the later changes$/)
  backUp('second', ['rows'])
  t.match(hint(), /the newest snapshot .* a newer off-site backup .*--run second/)
})

t.test("an image's VOLUME is a problem while backups are taken, until a volume covers it", async (t) => {
  const { cluster, tables, backUp, problems } = setUp()
  const socket = { type: 'bind', source: '/run/docker.sock', target: '/run/docker.sock' } as const
  const id = cluster.service('pg', { replicas: 1, task: { image: 'pg', mounts: [socket] } })
  cluster.apply({ op: 'service.imagePaths', id, image: 'pg', paths: ['/pgdata/'] })
  t.same(problems('unsaved'), [])
  backUp('first', [])
  t.match(problems('unsaved'), [{ title: /^Backups miss \/pgdata of pg$/, severity: 'warning', remedy: /named volume.*skip/ }])
  t.ok(unsavedData(tables).includes('/pgdata of pg'))
  cluster.update(id, {
    replicas: 1,
    task: { image: 'pg', mounts: [socket, { type: 'volume', source: 'pg', target: '/pgdata' }] },
  })
  t.same(problems('unsaved'), [])
})

t.test('a long pause is one problem that names the backup modes, until a later pause is short', async (t) => {
  const { cluster, begin, backUp, problems } = setUp()
  for (const pausedMs of [4_999, 12_300, 80]) {
    const { id } = begin(`snap-${pausedMs}`)
    cluster.apply({ op: 'transfer.paused', id, pausedMs }, finish(id))
    backUp(`run-${pausedMs}`, ['rows', 'wal'], { pausesMs: [pausedMs, pausedMs] })
    const found = [...problems('snapshotPause'), ...problems('backupPause')]
    t.equal(found.length, pausedMs === 12_300 ? 2 : 0)
    for (const each of found) t.match(each, { title: /for 12\.3 s$/, severity: 'warning', remedy: modes })
  }
})

t.test(
  'only the oldest scheduled snapshots of that volume on that node are deleted, and only if that frees enough',
  async (t) => {
    const { tables, third, begin, snapshot } = setUp()
    snapshot('abcdef012345', { isManual: true })
    snapshot('other', { names: ['uploads'] })
    snapshot('elsewhere', { to: third })
    for (const id of ['a', 'b', 'c']) snapshot(id)
    const transfer = begin('new')
    // Each row has the stage of the new snapshot, the GiB to free, the deleted snapshots, and the GiB still lacking. While the
    // new one is incomplete, the newest older one must stay.
    for (const [stage, wanted, deleted, lacking] of [
      ['complete', -1, '', 0],
      ['complete', 0.5, 'a', 0],
      ['complete', 3, 'a,b,c', 0],
      ['complete', 4, '', 4],
      ['incomplete', 2, 'a,b', 0],
      ['incomplete', 3, '', 3],
    ] as const) {
      const plan = planSpace(tables, transfer, stage, wanted * gib)
      t.same([plan.deleted.map(({ id }) => id).join(), plan.lackingBytes / gib], [deleted, lacking], `${stage} ${wanted}`)
    }
  },
)

t.test('the space of a snapshot that `keep` removes counts as free', async (t) => {
  const { tables, begin, snapshot } = setUp({ keep: 2 })
  for (const id of ['a', 'b']) snapshot(id)
  t.same(planSpace(tables, begin('new'), 'complete', gib), { deleted: [], lackingBytes: 0 })
})

t.test('on a full disk a snapshot frees space for itself and then for its restore, and a problem reports it', async (t) => {
  const { cluster, db, begin, snapshot, depsWith, ids, problems } = setUp()
  for (const id of ['a', 'b', 'c']) snapshot(id)
  const transfer = begin('new')
  // `makeSpace` runs when copying has filled a disk, and returns whether it freed space for a retry. `leavingSpace` finishes the
  // snapshot, and deletes enough older ones for it to be restored.
  t.equal(await makeSpace(depsWith(0, 2 * gib), transfer, signal), false, 'another disk was full')
  t.equal(await makeSpace(depsWith(0, gib / 2), transfer, signal), true)
  t.same(ids(), ['c', 'b'])
  cluster.apply(...(await leavingSpace(depsWith(gib, gib / 2), transfer, finish('new'), signal)))
  t.same(ids(), ['new', 'c'])
  t.match(problems('snapshotSpace'), [{ detail: /deleted, which leaves 2 of 24/, severity: 'warning', remedy: modes }])
  cluster.update(db, specOf(2))
  t.same(problems('snapshotSpace'), [])
})

t.test('a manual snapshot deletes nothing for space', async (t) => {
  const { begin, snapshot, depsWith } = setUp()
  for (const id of ['aaaaaaaaaaaa', 'bbbbbbbbbbbb']) snapshot(id)
  const transfer = begin('new', { isManual: true })
  t.equal(await makeSpace(depsWith(0, gib / 2), transfer, signal), false)
  t.same(await leavingSpace(depsWith(gib, gib / 2), transfer, finish('new'), signal), [finish('new')])
})

t.test("a snapshot on its data's node leaves a fifth of the disk free, or is skipped", async (t) => {
  const { cluster, home, begin, snapshot, depsWith, ids, problems } = setUp()
  for (const id of ['old', 'newest']) snapshot(id, { to: home })
  const next = begin('next', { to: home })
  // The node reports its free space without a reserve of a quarter GiB.
  const diskWith = (freeGib: number) => depsWith(gib, (freeGib - 0.25) * gib)
  // The disk has 100 GiB, so 20 must stay free. `lackBeforeCopy` checks that before copying, and `finishLocal` afterwards. Both
  // delete older snapshots if that is enough, and otherwise return the reason for skipping.
  t.same([await lackBeforeCopy(diskWith(21.1), next, signal), ids()], [undefined, ['newest', 'old']])
  const reason = (await lackBeforeCopy(diskWith(19.5), next, signal)) ?? ''
  t.match([reason, ids()], [/skipped, because the disk is full: home needs 1.5 GiB more/, ['newest', 'old']])
  t.same([await lackBeforeCopy(diskWith(20.5), next, signal), ids()], [undefined, ['newest']])

  t.same(await finishLocal(diskWith(20), next, finish('next'), signal), [finish('next')])
  t.match(await finishLocal(diskWith(19.5), next, finish('next'), signal), [
    {},
    finish('next'),
    { op: 'spare.drop', id: 'newest' },
  ])
  t.match(await finishLocal(diskWith(18), next, finish('next'), signal), /skipped/)
  cluster.apply({ op: 'transfer.abandon', id: 'next', as: 'failed', reason })
  t.match(problems('copies'), [{ detail: /a fifth/ }])
})

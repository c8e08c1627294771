/**
 * Tests restoring a volume snapshot (a "copy") over existing data. A restore has up to four steps ("legs"): `fetch` stages the
 * snapshot on the node, `save` takes an undo copy of the present data, `write` overwrites the volume, and `revert` puts the undo
 * copy back after a failure or a cancellation. The staged copy (`r-new`) and the undo copy (`r-undo`) are its "safeguards", and
 * `isDropped` marks one for deletion. Its phases are `preparing`, `copying` (the tasks still run), `stopping`, `syncing` (the
 * last pass) and `starting`.
 *
 * The tables, the planners and the scheduler are real; the Docker engines and the leader's controller are simulated.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { refOf } from '../../../../../lib/control/orchestrator/volumes/plan-copies.js'
import { planTransfers } from '../../../../../lib/control/orchestrator/volumes/plan-transfers.js'
import { spaceForRestore } from '../../../../../lib/control/orchestrator/volumes/restore-space.js'
import { opsAfterTransferFailure, workOf } from '../../../../../lib/control/orchestrator/volumes/work.js'
import type { TransferDeps } from '../../../../../lib/features/volumes/transfers/begin.js'
import { routeOf } from '../../../../../lib/features/volumes/transfers/locations.js'
import { restorePlan } from '../../../../../lib/features/volumes/transfers/restore-plan.js'
import { lackWithoutUndo } from '../../../../../lib/features/volumes/transfers/safeguards.js'
import { undoRetentionMs, warningGraceMs } from '../../../../../lib/model/data/restore.js'
import { type DataCopy, isActive, type Transfer } from '../../../../../lib/model/data/transfer.js'
import { undoCopyOf } from '../../../../../lib/protocol/store/resources/transfer/legs.js'
import { copiesInNamespace, copiesOf } from '../../../../../lib/protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf } from '../../../../../lib/protocol/store/resources/volume/queries.js'
import type { DataPlace } from '../../../../../lib/runtime/drivers/engine-data.js'
import { clusterOfThree, mounting } from '../../../scheduler/data-cluster.js'
import { runPlanner } from '../run-planner.js'

const mebibyte = 1024 * 1024
const keyOf = ({ source, part, folder }: DataPlace): string => [source, part ?? folder ?? []].flat().join('/')

/**
 * A service that fills its node mounts `aa` and `bb`, of 100 MiB each. Another node has their snapshot `c`. `data` is the content
 * of each volume, and `now()` is the current record of the restore, whose id is `r`.
 */
function setUp({ freeMiB = 1_000 } = {}) {
  const { cluster } = clusterOfThree()
  const { tables } = cluster
  const reserve = { memoryBytes: [...tables.nodes()][0]?.description?.resources.memoryBytes ?? 0 }
  const names = ['aa', 'bb']
  const db = cluster.service('db', { replicas: 1, task: { ...mounting(1, names).task, resources: { reserve } } })
  cluster.settle()
  const owner = tables.node(volumeOwnerOf(tables, 'aa')?.node ?? '')
  const sourceNode = [...tables.nodes()].find((node) => node !== owner)
  assert(owner && sourceNode)
  const parts = names.map((source) => ({ source }))
  cluster.apply(
    { op: 'transfer.begin', id: 'c', kind: 'copy', names, parts, from: refOf(owner), to: refOf(sourceNode), keep: 1 },
    { op: 'transfer.step', id: 'c', from: 'preparing', to: 'syncing' },
    { op: 'transfer.finish', id: 'c', pass: 1, marks: {} },
  )
  const data = new Map(
    Object.entries({ aa: 'old aa', bb: 'old bb', 'skein-copy-c/0': 'copied aa', 'skein-copy-c/1': 'copied bb' }),
  )
  const deps = { store: { view: () => tables }, engines: enginesOver(data, freeMiB) } as unknown as TransferDeps
  const now = () => tables.transfer('r') as Transfer
  const runs = (): boolean => cluster.tasks(db).some(({ observed }) => observed === 'running')
  const plan = (name: string, more: object = {}) =>
    restorePlan(deps, 'r', tables.dataCopy('c') as DataCopy, { name, to: undefined, force: true, ...more })

  function settle(): void {
    for (const op of runPlanner(planTransfers, tables, cluster.nowMs).ops) cluster.apply(op)
    cluster.settle()
    cluster.nowMs += 1_000
  }

  /** Does the controller's next piece of work. An interrupted pass (`cut`) leaves a mix of old and new data. */
  function work(end: 'whole' | 'cut' = 'whole'): void {
    const { id, pass, leg = 'write' } = now()
    const [kind, { sent, received }] = [workOf(tables, now()), routeOf(now())]
    if (kind === 'prepare') cluster.apply({ op: 'transfer.step', id, from: 'preparing', to: 'copying' })
    if (kind === undefined || kind === 'prepare') return
    for (const [at, location] of received.entries())
      data.set(keyOf(location), end === 'cut' ? 'mix' : String(data.get(keyOf(sent[at] as DataPlace))))
    if (end === 'cut') return
    if (leg === 'fetch' || (leg !== 'write' && kind === 'last-pass'))
      cluster.apply({ op: 'transfer.endLeg', id, pass, sizeBytes: 1 })
    else if (kind === 'last-pass') cluster.apply({ op: 'transfer.finish', id, pass, marks: {} })
    else cluster.apply({ op: 'transfer.report', id, pass, isCaughtUp: true })
  }

  /** Runs the restore until it reaches `moment`, written as `phase leg`, or else to its end. */
  function playTo(moment: string): void {
    for (let step = 0; `${now().phase} ${now().leg}` !== moment && (isActive(now()) || now().phase === 'starting'); step++) {
      assert(step < 100, `the restore stays ${now().phase}: ${now().reason}`)
      if (step % 2 === 0) work()
      else settle()
    }
  }

  const begin = async (name: string) => cluster.apply({ op: 'transfer.begin', ...(await plan(name)) })
  const cancel = () => cluster.apply({ op: 'transfer.abandon', id: 'r', as: 'cancelled', reason: '' })
  // Fails the current work, after too many errors in a row. `isFinal` means that a retry would fail in the same way.
  const fail = (isFinal: boolean, why = 'broken') =>
    cluster.apply(...opsAfterTransferFailure(now(), { why, isFinal, errorsInARow: 9 }))
  return { deps, cluster, tables, owner, sourceNode, reserve, data, now, runs, plan, begin, cancel, fail, settle, work, playTo }
}

/** Fake Docker engines, in which every volume takes 100 MiB and the disk has `freeMiB` free. */
function enginesOver(data: ReadonlyMap<string, string>, freeMiB: number) {
  const disk = { sizeBytes: 1, freeBytes: freeMiB * mebibyte }
  return {
    within: (_ms: number, work: () => unknown) => work(),
    async call(_node: string, method: string, { places = [], sources = [] }: { places?: DataPlace[]; sources?: string[] }) {
      if (method === 'lookAtData') return places.map((location) => ({ state: data.has(keyOf(location)) ? 'data' : 'missing' }))
      if (method === 'inspectData') return sources.map(() => ({ state: 'present', mark: '', writers: [] }))
      return { places: places.map(() => ({ usedBytes: 100 * mebibyte, disk })), engineDisk: disk }
    },
  }
}

t.test(
  'a restore changes only the named volume, and keeps its old data for a day, exempt from quotas and retention',
  async (t) => {
    const { cluster, tables, sourceNode, data, begin, playTo, runs, settle } = setUp()
    await begin('bb')
    playTo('copying save')
    t.ok(runs(), 'the task runs until the copy has arrived')
    cluster.nodeState(sourceNode.id, 'down')
    playTo('the end')
    t.same([data.get('aa'), data.get('bb'), data.get('skein-copy-r-undo/0'), runs()], ['old aa', 'copied bb', 'old bb', true])
    t.same(
      [...copiesOf(tables, 'bb'), ...copiesInNamespace(tables, undefined)].map(({ id }) => id),
      ['c', 'c'],
    )
    t.same([tables.dataCopy('r-new')?.isDropped, tables.dataCopy('r-undo')?.isDropped], [true, undefined])
    cluster.nowMs += undoRetentionMs
    settle()
    t.ok(tables.dataCopy('r-undo')?.isDropped)
  },
)

t.test('lost volumes are restored together, and intact ones only with `all` and `force`', async (t) => {
  const { data, plan } = setUp()
  t.same((await plan('aa', { all: true })).names, ['aa', 'bb'])
  data.delete('bb')
  t.match(await plan('aa'), { names: ['aa', 'bb'], safeguards: { saved: { length: 1 } } })
  t.same((await plan('bb', { force: false })).names, ['bb'])
  await t.rejects(plan('bb', { all: true, force: false }), /already has a volume aa/)
})

t.test('a restore is refused if its snapshot is gone or the disk is too small', async (t) => {
  const { data, plan } = setUp({ freeMiB: 0 })
  await t.rejects(plan('aa'), /the volume aa is unchanged, because the disk is full/)
  data.delete('skein-copy-c/0')
  await t.rejects(plan('aa'), /the snapshot c is gone/)
})

for (const moment of ['preparing fetch', 'copying fetch', 'copying save', 'stopping save', 'syncing save', 'syncing write']) {
  t.test(`a restore that ends in "${moment}" leaves the task its data and its capacity`, async (t) => {
    for (const phase of ['cancelled', 'failed']) {
      const { cluster, tables, reserve, data, now, begin, playTo, work, cancel, fail, settle, runs } = setUp()
      cluster.service('neighbour', { replicas: 3, task: { image: 'db', resources: { reserve } } })
      await begin('aa')
      playTo(moment)
      work('cut')
      if (phase === 'failed') fail(false)
      else cancel()
      cancel()
      playTo('the end')
      settle()
      const retained = [...tables.dataCopies()].flatMap(({ id, isDropped }) => (isDropped ? [] : id))
      t.same(
        [now().phase, data.get('aa'), tables.volume('aa')?.awaits, runs(), retained],
        [phase, 'old aa', undefined, true, ['c']],
      )
    }
  })
}

t.test('a blocked revert can be cancelled, and its undo copy then does not expire', async (t) => {
  const { cluster, tables, now, begin, playTo, cancel, fail, settle } = setUp()
  await begin('aa')
  playTo('syncing write')
  cancel()
  fail(true)
  t.match(now(), { phase: 'syncing', leg: 'revert' })
  cancel()
  cluster.nowMs += 2 * undoRetentionMs
  settle()
  // `awaits` marks the half-written volume as needing a restore.
  t.same(
    [tables.volume('aa')?.awaits, tables.dataCopy('r-undo')?.isUndo, tables.dataCopy('r-undo')?.isDropped],
    ['restore', true, undefined],
  )
})

t.test('without an undo copy a restore warns before it stops a task, and then goes on to its end', async (t) => {
  // With 150 MiB there is no space for an undo copy from the start. With 1,000 MiB the disk fills while it is made.
  for (const freeMiB of [150, 1_000]) {
    const { cluster, data, now, begin, playTo, cancel, fail } = setUp({ freeMiB })
    await begin('aa')
    if (freeMiB === 1_000) {
      playTo('copying save')
      fail(true, 'the disk is full')
      cluster.apply({ op: 'spare.forget', id: 'r-undo' })
    }
    t.match(now().warnings, [/cannot be undone/])
    const warnedAtMs = cluster.nowMs
    playTo('stopping write')
    t.ok(cluster.nowMs >= warnedAtMs + warningGraceMs)
    playTo('syncing write')
    cancel()
    fail(false)
    playTo('the end')
    t.same([now().phase, data.get('aa')], ['done', 'copied aa'])
  }
})

t.test('present data that cannot be read fails the restore before a task stops', async (t) => {
  const { tables, now, runs, begin, playTo, fail } = setUp()
  await begin('aa')
  playTo('copying save')
  t.match(undoCopyOf(tables, now()), { id: 'r-undo', names: ['aa'] })
  fail(true, '"./null" is a device')
  t.equal(undoCopyOf(tables, now()), undefined)
  t.same([now().phase, runs(), tables.volume('aa')?.awaits], ['failed', true, undefined])
})

t.test("a restore that reads from the copy's node puts the old data back when that node is lost", async (t) => {
  const { cluster, sourceNode, data, now, runs, plan, playTo, work, settle } = setUp()
  cluster.apply({ op: 'transfer.begin', ...(await plan('aa')), safeguards: { isStaged: false, saved: ['aa'] } })
  playTo('syncing write')
  work('cut')
  cluster.nodeState(sourceNode.id, 'down')
  playTo('the end')
  settle()
  t.same([now().phase, data.get('aa'), runs()], ['failed', 'old aa', true])
})

t.test('a disk that fills after the first space check fails the restore before a task stops', async (t) => {
  const { deps, data, now, runs, begin, playTo, fail } = setUp()
  await begin('aa')
  playTo('copying save')
  // Describes the space that the restore would lack even without an undo copy. Undefined if it fits.
  const lackWith = (freeMiB: number) =>
    lackWithoutUndo(
      { ...deps, engines: enginesOver(data, freeMiB) } as unknown as TransferDeps,
      now(),
      new AbortController().signal,
    )
  t.equal(await lackWith(0), undefined, 'the unfinished undo copy gives its room back')
  fail(true, await lackWith(-150))
  t.match([now(), runs()], [{ phase: 'failed', reason: 'needs 54 MiB more disk space' }, true])
})

t.test('a restore is done when its task waits only for other data', async (t) => {
  const { cluster, tables, owner, data, now, plan, playTo } = setUp()
  for (const name of ['aa', 'bb']) data.delete(name)
  cluster.nodeState(owner.id, 'down')
  const full = await plan('aa')
  const third = [...tables.nodes()].find(({ id }) => id !== owner.id && id !== full.to.node)
  assert(third)
  cluster.apply({ op: 'transfer.begin', ...full, to: refOf(third), names: ['aa'], parts: full.parts.slice(0, 1) })
  playTo('the end')
  t.match(now(), { phase: 'done', reason: 'db.1 still waits for its volume bb' })
})

t.test('as space shrinks, a restore keeps each safeguard that still fits', async (t) => {
  // Which safeguards fit: both (`everything`), only the staged copy (`no-undo`), only the undo copy (`unstaged`) or neither
  // (`in-place`). With `nothing`, even the new data does not fit. Only a snapshot on another node (`isRemote`) is staged.
  const fits = (
    freeMiB: number,
    oldMiB: number,
    newMiB: number,
    isRemote = true,
    disk?: { sizeBytes: number; freeBytes: number },
  ) => {
    const engineDisk = { sizeBytes: 1, freeBytes: freeMiB * mebibyte }
    const parts = [{ oldBytes: oldMiB * mebibyte, newBytes: newMiB * mebibyte, disk: disk ?? engineDisk }]
    return spaceForRestore({ parts, engineDisk, isRemote }).fits
  }
  t.same(
    [410, 310, 210, 110, 100].map((free) => fits(free, 100, 200)),
    ['everything', 'no-undo', 'unstaged', 'in-place', 'nothing'],
  )
  t.equal(fits(-20, 100, 10, false), 'no-undo', 'smaller data frees a full disk')
  t.equal(fits(1_000, 100, 200, true, { sizeBytes: 2, freeBytes: 0 }), 'nothing', 'a directory may have a disk of its own')
})

t.test('a restore leaves enough free space for the node to start tasks', async (t) => {
  const fits = (freeMiB: number) => {
    const disk = { sizeBytes: 1, freeBytes: freeMiB * mebibyte }
    const parts = [{ oldBytes: 20 * mebibyte, newBytes: 30 * mebibyte, disk }]
    return spaceForRestore({ parts, engineDisk: disk, isRemote: false, startBytes: 30 * mebibyte }).fits
  }
  t.same([70, 50, 40].map(fits), ['everything', 'no-undo', 'nothing'])
})

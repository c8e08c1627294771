/**
 * Tests writable mounts of files that a deploy has uploaded ("sent"). Each slot (replica) gets its own copy, and a "binding" ties
 * the slot to the node that has it. A changed copy counts as data. The binding may be released (`volume.release`), so that the
 * slot can leave, only if the last check found the copy unchanged. In the simulated cluster, `settle` plans and starts tasks.
 */
import t from 'tap'
import { dryRunDrain } from '../../../../../lib/control/orchestrator/index.js'
import { planTransfers } from '../../../../../lib/control/orchestrator/volumes/plan-transfers.js'
import { checkedOps, releasedCopy } from '../../../../../lib/features/volumes/transfers/sent-files.js'
import { dataSwitchWarnings } from '../../../../../lib/model/data/data-switch.js'
import type { Mount } from '../../../../../lib/model/data/mount.js'
import type { Node } from '../../../../../lib/model/nodes/node.js'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import { rowKinds } from '../../../../../lib/protocol/store/rows.js'
import { type FileState, isMeantForData } from '../../../../../lib/runtime/files/merge.js'
import { clusterOfThree } from '../../../scheduler/data-cluster.js'

const copy = 'shop/nginx.conf'
/** The name of the binding of the first replica's copy. */
const name = `/skein-files/${copy}@web.1`
const sent: Mount = { type: 'files', source: './nginx.conf', copy, target: '/conf' }

/** A running task with such a mount. `check(isData)` records its node's report of whether the copy has changed. */
function running() {
  const { cluster } = clusterOfThree()
  const { tables } = cluster
  cluster.service('web', { replicas: 1, task: { image: 'web', mounts: [sent] } })
  cluster.settle()
  const [task] = [...tables.tasks()] as [Task]
  const node = tables.node(task.node ?? '') as Node
  const check = (isData: boolean) => {
    const ops = checkedOps(tables, task, node, { type: 'checked', copy, isData })
    if (ops.length > 0) cluster.apply(...ops)
    return ops
  }
  const plan = () => [...planTransfers(tables, 0)].flatMap(({ ops }) => ops)
  const loseNode = (): void => {
    cluster.apply({ op: 'node.status', id: node.id, state: 'down', message: '' })
    cluster.settle()
  }
  return { cluster, tables, task, node, check, plan, loseNode }
}

t.test('a slot leaves a lost node if the last check found its copy unchanged', async (t) => {
  for (const checks of [[], [true], [false, true], [false]]) {
    const { check, plan, loseNode } = running()
    for (const isData of checks) check(isData)
    t.same(plan(), [])
    loseNode()
    t.same(plan(), checks.at(-1) === false ? [{ op: 'volume.release', name }] : [], `after ${checks}`)
  }
})

t.test("a drain's plan finds another node for a slot whose copy is unchanged", async (t) => {
  for (const isData of [false, true]) {
    const { tables, node, check } = running()
    check(isData)
    const work = dryRunDrain(tables.rows(), node, { version: tables.version, nowMs: 0, missing: 'refuse' })
    let next = work.next()
    while (!next.done) next = work.next()
    t.strictSame(
      next.value.map(({ unplaced }) => unplaced?.count),
      [isData ? 1 : undefined],
    )
  }
})

t.test('a change that is reported late keeps or restores the binding, or records an event if the slot has moved', async (t) => {
  // The report arrives after the release was planned, after it was applied, or after the slot was placed on another node.
  for (const when of ['planned', 'released', 'placed']) {
    const { cluster, tables, task, node, check, plan, loseNode } = running()
    check(false)
    loseNode()
    const release = plan()
    if (when !== 'planned') cluster.apply(...release)
    if (when === 'placed') cluster.settle()
    const ops = check(true)
    cluster.apply(...release)
    t.equal(tables.volume(name)?.node === node.id, when !== 'placed', when)
    t.equal(/remains in the engine's volume skein-files-/.test(JSON.stringify(ops)), when === 'placed')
    t.equal(releasedCopy(tables, task, node, copy) !== undefined, when === 'placed')
  }
})

t.test('a backup does not mark a copy as unchanged', async (t) => {
  const { tables, check } = running()
  check(false)
  const { backup } = rowKinds.volume
  const saved = backup !== 'dropped' && backup.save(tables.volume(name) as never, undefined as never, name)
  t.match([tables.volume(name), saved], [{ isUnchanged: true }, { name, isUnchanged: undefined }])
})

t.test('a database, and a path without content, count as data from the start', async (t) => {
  // Columns: the mount's source, the size of each file in it ('' is the source itself), and whether it counts as data.
  const cases: readonly [string, Record<string, number>, boolean][] = [
    ['./nginx.conf', { '': 9 }, false],
    ['./conf', { '/a': 9, '/b': 0 }, false],
    ['./acme.json', { '': 0 }, true],
    ['./uploads', {}, true],
    ['./uploads', { '/.gitignore': 9 }, true],
    ['./app.sqlite', { '': 9 }, true],
    ['./pg', { '/PG_VERSION': 3 }, true],
  ]
  for (const [source, sizes, expected] of cases) {
    const files = Object.entries(sizes).map(
      ([path, size]) => [`top${path}`, { type: 'file', content: `${size}:x` } as FileState] as const,
    )
    t.equal(isMeantForData(source, new Map(files)), expected, source)
  }
})

t.test('changing the source of a writable mount warns that the data stays behind', async (t) => {
  const volume: Mount = { type: 'volume', source: 'rows', target: '/conf' }
  const warnings = (...[from, to]: readonly Mount[]) =>
    dataSwitchWarnings(
      { name: 'web', task: { image: 'web', mounts: [from as Mount] } },
      { name: 'web', task: { image: 'web', mounts: [to as Mount] } },
    )
  t.match(warnings(sent, volume), [/stays in the copy \/skein-files\/shop\/nginx.conf; they now get the volume rows$/])
  t.match(warnings(volume, { ...volume, source: 'other' }), [/stays in the volume rows; they now get the volume other$/])
  t.match(warnings(volume, sent), [/stays in the volume rows; they now get the copy/])
  t.match(warnings({ type: 'bind', source: '/srv', target: '/conf' }, sent), [/stays in the node's \/srv/])
  t.same(
    [warnings(sent, { ...sent, digest: `sha256:${'1'.repeat(64)}` }), warnings({ ...volume, readOnly: true }, sent)],
    [[], []],
  )
})

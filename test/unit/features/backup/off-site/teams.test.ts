/**
 * Tests that one namespace's backup command cannot hold up the off-site backup of other namespaces. A "lane" is a list of volumes
 * that are read in order, and lanes run in parallel. `write` takes a backup from a fake manager, and `awaitingCommands` lists the
 * volumes that a command backs up.
 */
import { randomBytes } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { lanesOf } from '../../../../../lib/features/backup/off-site/lanes.js'
import { objectBytes } from '../../../../../lib/features/backup/off-site/manifest.js'
import { listRuns, openRun } from '../../../../../lib/features/backup/off-site/read-run.js'
import { type ObjectStore, targetFault } from '../../../../../lib/features/backup/off-site/target.js'
import { openWithNewer } from '../../../../../lib/features/rebuild/newer-data.js'
import { warningsOf } from '../../../../../lib/features/rebuild/open-source.js'
import type { GroupItem } from '../../../../../lib/protocol/contract/data/off-site.js'
import { bindingOf, groupOf, key, memoryTarget, write } from './support.js'

const rows = Buffer.from('rows')
const rejected = (reason: string) => new SkeinError('ERR_SKEIN_PRECONDITION', reason, { what: 'transfer' })
const failing = () => {
  throw rejected('its backup command exited with code 1')
}

t.test("each namespace's commands get a lane, unless there is only one namespace", async (t) => {
  const lanes = (...names: string[]) =>
    lanesOf(names.map(bindingOf), new Set(names.filter((name) => name.includes('db')))).map((lane) =>
      lane.map(({ binding }) => binding).join(' '),
    )
  t.same(lanes('db', 'files'), ['db files'])
  t.same(lanes('a/db', 'a/files', 'a/db2', 'db', 'b/files'), ['a/files b/files', 'a/db a/db2', 'db'])
})

t.test('a command that stalls halfway holds up no other namespace, and every archive stays whole', async (t) => {
  const [target, large, others] = [
    memoryTarget(),
    randomBytes(objectBytes + 2_000_000),
    [Promise.withResolvers<void>(), Promise.withResolvers<void>()],
  ]
  async function* stalling(): AsyncGenerator<GroupItem> {
    const items = [...groupOf('blog/db', large)]
    yield* items.slice(0, -3)
    await Promise.all(others.map(({ promise }) => promise))
    yield* items.slice(-3)
  }
  const prompt = (name: string, at: number) =>
    function* () {
      yield* [...groupOf(name, rows)].slice(0, -1)
      others[at]?.resolve()
      yield { type: 'end' } as const
    }
  const volumes = { 'blog/db': stalling, 'shop/db': prompt('shop/db', 0), 'shop/files': prompt('shop/files', 1) }
  await write(target, { volumes, awaitingCommands: ['blog/db', 'shop/db'] })
  const { manifest, volume } = await openRun(target, { key })
  const read = await Promise.all(manifest.volumes.map((each) => buffer(volume(each))))
  t.same(
    read.map((bytes, at) => bytes.equals(at === 0 ? large : rows)),
    [true, true, true],
  )
})

t.test('a target that fails in one lane fails the backup, and no object stays', async (t) => {
  const target = memoryTarget()
  const put: ObjectStore['put'] = (name, parts) =>
    name.endsWith('10000001') ? Promise.reject(targetFault('memory:', 'it is full')) : target.put(name, parts)
  const volumes = { 'blog/db': rows, 'blog/db2': rows, 'shop/files': rows }
  await t.rejects(write({ ...target, put }, { volumes, awaitingCommands: ['blog/db', 'blog/db2'] }), /it is full/)
  t.equal(target.objects.size, 0)
})

// Misplaced means that the command's archive would be restored to the wrong directory of the volume.
t.test('a misplaced archive is stored separately, and the backup is incomplete', async (t) => {
  const target = memoryTarget()
  function* misfit(): Generator<GroupItem> {
    yield* [...groupOf('db', rows)].slice(0, -2)
    yield { type: 'archived', binding: 'db', omissions: ['set path'], isMisplaced: true }
    throw rejected('set path')
  }
  const { run } = (await write(target, { volumes: { db: misfit } })).manifest
  t.match(await listRuns(target), [{ state: 'incomplete' }])
  const { manifest, volume } = await openRun(target, { key, run })
  t.match(manifest, { volumes: { length: 0 }, missing: [{ name: 'db', why: 'set path' }] })
  t.same(await Promise.all((manifest.misplaced ?? []).map((each) => buffer(volume(each)))), [rows])
})

t.test("a rebuild repeats what each volume's archive lacks", async (t) => {
  const target = memoryTarget()
  function* lacking(): Generator<GroupItem> {
    for (const item of groupOf('db', rows)) yield item.type === 'archived' ? { ...item, omissions: ['no dump'] } : item
  }
  await write(target, { volumes: { db: lacking } })
  t.strictSame(warningsOf(await openWithNewer(target, { key })), ['no dump'])
})

// A rebuild (disaster recovery) uses the newest complete backup, which here is the first.
t.test('a rebuild names each volume that has newer data in an incomplete backup', async (t) => {
  const target = memoryTarget()
  const volumes = { 'blog/db': rows, 'shop/db': rows, 'wiki/db': rows }
  await write(target, { volumes })
  const first = (await write(target, { volumes: { ...volumes, 'blog/db': failing } })).manifest.run
  const second = (await write(target, { volumes: { ...volumes, 'blog/db': failing, 'wiki/db': failing } })).manifest.run
  t.match(warningsOf(await openWithNewer(target, { key })).slice(2), [
    new RegExp(`^the backup ${second} lacks only blog/db.* wiki/db, .* newer for shop/db; .*--run ${second} --force`),
    new RegExp(`^the backup ${first} lacks only blog/db, .* newer for wiki/db; `),
  ])
})

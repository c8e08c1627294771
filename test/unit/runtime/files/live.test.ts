/** Tests exporting a volume while its files are being changed (a live read). In entry paths, `0` is the volume's root. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import t, { type Test } from 'tap'
import { type MirrorChange, mirrorBlockBytes } from '../../../../lib/runtime/files/mirror/changes.js'
import { RemoteIndex } from '../../../../lib/runtime/files/mirror/remote-index.js'
import { sendChanges } from '../../../../lib/runtime/files/mirror/send.js'
import { walkTrees } from '../../../../lib/runtime/files/mirror/walk.js'
import { tarOf } from '../../../../lib/runtime/files/mirror-to-tar.js'
import { needsPrograms } from '../../../support/programs.js'
import { importArchive, readTree } from './trees.js'

const long = 'x'.repeat(3 * mirrorBlockBytes)
/** Reads the tree lazily, as the changes for an empty receiver: an `entry` (header) for each file, and then its data. */
const live = (root: string) => sendChanges([root], new RemoteIndex(), { withExtents: true, isLive: true })
const filesIn = (root: string) =>
  Object.fromEntries(readTree(root).flatMap(({ path, content }) => (path === '0' ? [] : [[path.slice(2), content]])))

/** Exports the files `a` and `b`, and calls `edit` each time the header of `a` has been sent. Returns the archive's files. */
async function exportedDuring(t: Test, edit: (a: string, b: string) => void) {
  const dir = t.testdir({ from: { a: long, b: 'b' }, tar: {} })
  function* changes(): Generator<MirrorChange> {
    for (const change of live(`${dir}/from`)) {
      yield change
      if (change.type === 'entry' && change.entry.path === '0/a') edit(`${dir}/from/a`, `${dir}/from/b`)
    }
  }
  const pieces: Buffer[] = []
  for await (const change of tarOf(changes(), new Uint8Array())) if (change.type === 'data') pieces.push(change.bytes)
  await importArchive(`${dir}/to`, Buffer.concat(pieces))
  execFileSync('tar', ['-xf', '-', '-C', `${dir}/tar`], { input: Buffer.concat(pieces) })
  t.strictSame(filesIn(`${dir}/tar`), filesIn(`${dir}/to`), 'tar and an import agree')
  return filesIn(`${dir}/to`)
}

t.test(
  'a file that is removed, replaced or truncated during an export is never restored as zeros',
  needsPrograms('tar'),
  async (t) => {
    t.strictSame(await exportedDuring(t, (a) => fs.rmSync(a)), { a: long, b: 'b' })
    t.strictSame(await exportedDuring(t, (a, b) => fs.renameSync(b, a)), { a: long })
    t.strictSame(await exportedDuring(t, (a) => fs.writeFileSync(a, 'short')), { a: 'short', b: 'b' })
    t.strictSame(await exportedDuring(t, (a) => fs.truncateSync(a)), { a: '', b: 'b' })
    await t.rejects(
      exportedDuring(t, (a) => fs.truncateSync(a, fs.statSync(a).size - 1)),
      /was truncated each time/,
    )
  },
)

t.test('a file that vanishes before it is opened is left out, and its hard link gets the content', async (t) => {
  const dir = t.testdir({ a: 'rows' })
  fs.linkSync(`${dir}/a`, `${dir}/b`)
  fs.linkSync(`${dir}/a`, `${dir}/c`)
  const read = Array.from(walkTrees([dir]), (found) => {
    if (found.entry.path === '0/a') fs.rmSync(`${dir}/a`)
    return Array.from(found.readings(), ({ entry }) => `${entry.path} ${entry.link || entry.type}`)
  })
  t.strictSame(read.flat(), ['0 directory', '0/b file', '0/c 0/b'])
})

t.test('a live read warns of a database before it sends any file', async (t) => {
  const first = (name: string, content = '') => [...live(t.testdir({ a: '', deep: { [name]: content } }))][0]
  for (const name of ['PG_VERSION', 'ibdata1', 'app.db']) t.match(first(name), { isOfDatabase: true, text: name })
  t.match(first('store', 'SQLite format 3\0'.padEnd(4096)), { isOfDatabase: true })
  for (const name of ['Thumbs.db', 'dump.sql']) t.equal(first(name, long)?.type, 'progress')
})

/**
 * Tests mirroring, the rsync-like transfer of a volume's files. `RemoteIndex` tracks what the receiver has, `sendChanges` yields
 * the differences, and `MirrorReceiver` writes them. A pass is one such transfer. In entry paths, `0` is the first root
 * directory.
 */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { mirrorBlockBytes, PermanentMirrorError } from '../../../../lib/runtime/files/mirror/changes.js'
import { MirrorReceiver } from '../../../../lib/runtime/files/mirror/receiver.js'
import { RemoteIndex } from '../../../../lib/runtime/files/mirror/remote-index.js'
import { checkSeals, writeSeals } from '../../../../lib/runtime/files/mirror/seal.js'
import { sendChanges } from '../../../../lib/runtime/files/mirror/send.js'
import { walkTrees } from '../../../../lib/runtime/files/mirror/walk.js'
import { archiveEnd, headerOf, type TarEntry } from '../../../../lib/runtime/files/tar.js'
import { maskOf } from '../../../../lib/runtime/files/tar-attributes.js'
import { changesOfTar } from '../../../../lib/runtime/files/tar-to-mirror.js'
import { needsGnu } from '../../../support/programs.js'
import { archiveOf, importArchive, mirrorPass, readTree } from './trees.js'

t.test('after any edits, a pass makes the trees equal, and so does an archive', async (t) => {
  for (let seed = 1; seed <= 8; seed++) {
    const [random, dir] = [seededRandom(seed), t.testdir({ from: {} })]
    const below = (limit: number): number => Math.floor(random() * limit)
    const path = (): string => `${dir}/from/${['a', 'b', 'c', 'a/a', 'a/b', 'b/a'][below(6)]}`
    const edits = [
      () => fs.writeFileSync(path(), Buffer.alloc(below(300_000), below(3))),
      () => fs.truncateSync(path(), below(500_000)),
      () => fs.appendFileSync(path(), 'more'),
      () => fs.mkdirSync(path()),
      () => fs.rmSync(path(), { recursive: true }),
      () => fs.renameSync(path(), path()),
      () => fs.linkSync(path(), path()),
      () => fs.symlinkSync('none/such', path()),
    ]
    let [receiver, remote] = [new MirrorReceiver([`${dir}/to`]), new RemoteIndex()]
    for (let round = 0; round < 4; round++) {
      for (let count = 0; count < 15; count++)
        await Promise.resolve()
          .then(edits[below(edits.length)])
          // a random edit often fails, for example on a missing path
          .catch(() => undefined)
      if (round === 2) {
        receiver = new MirrorReceiver([`${dir}/to`])
        remote = await RemoteIndex.of(receiver.inventory())
      }
      await mirrorPass(receiver, sendChanges([`${dir}/from`], remote, { withExtents: seed % 2 === 0 }))
      t.strictSame(readTree(`${dir}/to`), readTree(`${dir}/from`), `seed ${seed}`)
    }
    await importArchive(`${dir}/again`, await archiveOf(`${dir}/from`))
    t.strictSame(readTree(`${dir}/again`), readTree(`${dir}/from`))
  }
})

t.test("a change that keeps the file's size and time is detected, and only its block is sent", async (t) => {
  const dir = t.testdir({ from: {} })
  const [receiver, remote, content] = [new MirrorReceiver([`${dir}/to`]), new RemoteIndex(), Buffer.alloc(1_000_000, 1)]
  for (const expected of [content.length, mirrorBlockBytes]) {
    fs.writeFileSync(`${dir}/from/f`, content.fill(expected % 251, 5, 6))
    fs.utimesSync(`${dir}/from/f`, 1_000, 1_000)
    // `mirrorPass` returns the number of changed bytes: first the whole file, then one block.
    t.equal(await mirrorPass(receiver, sendChanges([`${dir}/from`], remote)), expected)
  }
  t.ok(fs.readFileSync(`${dir}/to/f`).equals(content))
})

t.test('files shrink before others grow, and a file that grows again meanwhile arrives whole', async (t) => {
  const long = 'x'.repeat(300_000)
  const dir = t.testdir({ from: { a: long, b: 'x', c: 'y' }, to: { a: '', b: long, c: long } })
  const receiver = new MirrorReceiver([`${dir}/to`])
  function* watched(remote: RemoteIndex) {
    for (const change of sendChanges([`${dir}/from`], remote, { withExtents: true })) {
      if (change.type === 'entry' && change.entry.path === '0/a') {
        t.equal(fs.statSync(`${dir}/to/b`).size, 1)
        fs.writeFileSync(`${dir}/from/b`, long)
      }
      yield change
    }
  }
  for await (const _ of receiver.receive(watched(await RemoteIndex.of(receiver.inventory()))));
  t.strictSame(readTree(`${dir}/to`), readTree(`${dir}/from`))
})

t.test("tar's sparse files keep their holes", needsGnu('tar'), async (t) => {
  const dir = t.testdir({ from: {} })
  const fd = fs.openSync(`${dir}/from/f`, 'w')
  for (let at = 1; at < 9; at++) fs.writeSync(fd, 'data', at * 1_000_000)
  fs.closeSync(fd)
  for (const format of ['gnu', 'pax']) {
    await importArchive(
      `${dir}/${format}`,
      execFileSync('tar', ['-cSf', '-', `--format=${format}`, '-C', `${dir}/from`, '.'], { maxBuffer: 2e7 }),
    )
    t.ok(fs.readFileSync(`${dir}/${format}/f`).equals(fs.readFileSync(`${dir}/from/f`)))
    // A synced file may have a block for its list of extents.
    t.ok(fs.statSync(`${dir}/${format}/f`).blocks <= 2 * fs.statSync(`${dir}/from/f`).blocks)
  }
})

t.test('an entry that escapes its directory is rejected with an error that names it', async (t) => {
  const dir = t.testdir({ secret: 'kept' })
  const item = (path: string, type: TarEntry['type'], link = '') =>
    headerOf({ path, type, link, mode: 0o755, sizeBytes: 0, modifiedMs: 0, uid: process.getuid?.() ?? 0 })
  const cases = [
    [[item('../secret', 'file')], /"\.\.\/secret" leads outside/],
    [[item(`${dir}/secret`, 'file')], /leads outside/],
    [[item('l', 'link', '..'), item('l/secret', 'file')], /lies behind the link "\.\/l"/],
    [[item('h', 'hard-link', '../secret')], /leads outside/],
    [[item('a', 'link', '.'), item('b', 'link', 'a/..')], /the link "\.\/b" leads outside/],
  ] as const
  for (const [items, reason] of cases) {
    const changes = changesOfTar([...items, archiveEnd], new RemoteIndex(), { allowsOutsideLinks: false })
    await t.rejects(RemoteIndex.of(changes), reason)
  }
  fs.mkdirSync(`${dir}/to`)
  fs.symlinkSync('..', `${dir}/to/l`)
  const [{ entry } = t.bailout('no entry') as never] = walkTrees([`${dir}/secret`])
  for (const path of ['0/l/secret', '0/../secret', '0/l\u012fsecret', '1/secret'])
    await t.rejects(
      mirrorPass(new MirrorReceiver([`${dir}/to`]), [{ type: 'entry', entry: { ...entry, path } }]),
      PermanentMirrorError,
    )
  t.equal(fs.readFileSync(`${dir}/secret`, 'utf8'), 'kept')
})

t.test('a volume inside another is read and written as a part of it', async (t) => {
  const dir = t.testdir({ from: { a: '1', data: { hidden: '' } }, inner: { rows: '2' }, to: {}, toInner: { old: '' } })
  // This map and `nestedMounts` both say that the path `data` is really in another directory, as with a nested mount.
  const receiver = new MirrorReceiver([`${dir}/to`], new Map([['0/data', `${dir}/toInner`]]))
  await mirrorPass(
    new MirrorReceiver([`${dir}/copy`]),
    sendChanges([`${dir}/from`], new RemoteIndex(), { nestedMounts: new Map([['0/data', `${dir}/inner`]]) }),
  )
  t.same(fs.readdirSync(`${dir}/copy/data`), ['rows'])
  await mirrorPass(receiver, sendChanges([`${dir}/copy`], await RemoteIndex.of(receiver.inventory())))
  t.same([fs.readdirSync(`${dir}/to`), readTree(`${dir}/toInner`)], [['a'], readTree(`${dir}/inner`)])
})

t.test('nobody gains a permission when an ACL is dropped', async (t) => {
  // Columns: the ACL, the file's mode with it, and its mode without it. A named user or group falls back to the bits for the
  // group or for others, so those may grant no more than its entry did.
  const table = [
    ['user::rw-,user:33:rw-,group::---,mask::rw-,other::---', 0o660, 0o600],
    ['user::rw-,user:33:rw-,group::r--,mask::rw-,other::r--', 0o664, 0o644],
    ['user::rw-,user:33:---,group::r--,mask::r--,other::r--', 0o644, 0o600],
    ['user::rw-,group::r--,group:9:---,mask::r--,other::r--', 0o644, 0o640],
    ['user::rw-,user:33:rw-\t#effective:---,group::r--,mask::---,other::r--', 0o604, 0o600],
    ['user::rwx,group::r-x,other::r-x,default:user:33:---,default:group::---', 0o2755, 0o2755],
  ] as const
  for (const [acl, mode, retained] of table) t.equal(mode & maskOf(acl), retained, acl)
})

t.test('a snapshot fails its checksum after a file is changed, deleted or renamed', async (t) => {
  const damages = [fs.rmSync, (at: string) => fs.writeFileSync(at, 'rowz'), (at: string) => fs.renameSync(at, `${at}2`)]
  for (const damage of damages) {
    const dir = t.testdir({ 0: { a: 'other' }, 1: { d: { a: 'rows' } }, unsealed: {} })
    // A seal is a stored checksum of a directory tree. A tree without one passes the check.
    writeSeals([`${dir}/0`, `${dir}/1`])
    checkSeals([`${dir}/1`, `${dir}/unsealed`])
    damage(`${dir}/1/d/a`)
    checkSeals([`${dir}/0`])
    t.throws(() => checkSeals([`${dir}/1`]), /damaged/)
  }
})

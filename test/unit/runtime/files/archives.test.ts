/**
 * Tests exporting a volume as a tar archive (`archiveOf`) and importing one. An import turns the archive into a stream of
 * changes, in whose paths `0` is the volume's root. `top` describes the destination's existing root. Sent files are those that a
 * deploy uploads: their volume holds them in `skein-content`, next to state files.
 */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { MirrorReceiver } from '../../../../lib/runtime/files/mirror/receiver.js'
import { RemoteIndex } from '../../../../lib/runtime/files/mirror/remote-index.js'
import { archiveEnd, headerOf } from '../../../../lib/runtime/files/tar.js'
import { changesOfTar } from '../../../../lib/runtime/files/tar-to-mirror.js'
import { needsPrograms } from '../../../support/programs.js'
import { archiveOf, importArchive, mirrorPass, readTree } from './trees.js'

const tar = (dir: string, ...names: string[]) => execFileSync('tar', ['-cf', '-', '-C', dir, ...names])
/** Reads an archive to its end without writing any file, and rejects if it is invalid. */
const read = (...chunks: Buffer[]) => RemoteIndex.of(changesOfTar(chunks, new RemoteIndex(), { allowsOutsideLinks: false }))
const top = { holds: 'files', mode: 0o710, uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 } as const

t.test('an export is a plain tar, and is refused after any damage', needsPrograms('tar'), async (t) => {
  const archive = await archiveOf(t.testdir({ a: 'a'.repeat(3_000), b: 'b'.repeat(3_000) }))
  t.equal(execFileSync('tar', ['-tf', '-'], { input: archive }).toString(), './\n./a\n./b\n')
  const random = seededRandom(1)
  for (let round = 0; round < 100; round++) {
    const at = Math.floor(random() * archive.length)
    await read(archive.subarray(0, at), archive.subarray(at))
    const flipped = Buffer.from(archive).fill(archive.readUint8(at) ^ 1, at, at + 1)
    const zeroed = Buffer.from(archive).fill(0, at - (at % 512))
    for (const bad of [flipped, zeroed, archive.subarray(0, at)]) await t.rejects(read(bad), /the archive is (damaged|empty)/)
  }
})

t.test('zeros in the place of a header do not end an archive that has no checksum', async (t) => {
  const file = (path: string) => headerOf({ path, type: 'file', mode: 0o644, sizeBytes: 0, modifiedMs: 0 })
  await read(file('a'), file('c'), archiveEnd)
  await t.rejects(read(file('a'), Buffer.alloc(4_096), file('c'), archiveEnd), /goes on after an empty block at byte 512/)
})

t.test('an archive without files is refused unless the destination is empty too', needsPrograms('tar'), async (t) => {
  const dir = t.testdir({ empty: {} })
  await t.rejects(importArchive(`${dir}/to`, tar(`${dir}/empty`, '.'), { isSent: false, top }), /the archive is empty/)
  await t.resolves(importArchive(`${dir}/to`, tar(`${dir}/empty`, '.'), { isSent: false, top: { ...top, holds: 'nothing' } }))
})

t.test("an archive without a top directory keeps the destination's owner and mode", needsPrograms('tar'), async (t) => {
  const dir = t.testdir({ from: { a: '' } })
  await importArchive(`${dir}/to`, tar(`${dir}/from`, 'a'), { isSent: false, top })
  t.match(readTree(`${dir}/to`)[0], { mode: 0o710, uid: top.uid })
})

t.test('plain archives and exports of uploaded files are both imported into the directory that tasks mount', async (t) => {
  const dir = t.testdir({ 'sent-0.json': '{}', 'skein-content': { a: '1' } })
  fs.linkSync(`${dir}/skein-content/a`, `${dir}/skein-content/b`)
  fs.chmodSync(`${dir}/sent-0.json`, 0o600)
  fs.utimesSync(`${dir}/sent-0.json`, 0, 0)
  const [plain, sent] = [await archiveOf(`${dir}/skein-content`), await archiveOf(dir)]
  // The paths that an import creates, with `C` for `skein-content` and `b=a` for a hard link. `isSent` says whether the
  // destination is a volume of sent files.
  const laidOut = async (archive: Buffer, isSent: boolean) => {
    const names: string[] = []
    for await (const change of changesOfTar([archive], new RemoteIndex(), { allowsOutsideLinks: false, destination: { isSent } }))
      if (change.type === 'entry') names.push(change.entry.path + (change.entry.link && `=${change.entry.link}`))
    return names.join(' ').replaceAll('skein-content', 'C')
  }
  t.equal(await laidOut(plain, true), '0 0/C 0/C/a 0/C/b=0/C/a')
  t.equal(await laidOut(sent, true), '0 0/sent-0.json 0/C 0/C/a 0/C/b=0/C/a')
  t.equal(await laidOut(sent, false), '0 0/a 0/b=0/a')
  await t.rejects(importArchive(`${dir}/to`, plain, { isSent: true, top: { ...top, holds: 'one-file' } }), /a single file/)
})

t.test("an archive's ACLs in text form cause a warning, and their mask does not become the group's permissions", async (t) => {
  // Columns: a pax attribute of a file with mode 660, its value, and the mode after the import. With an ACL, the group bits of a
  // mode are the ACL's mask, so the group's real permissions come from the ACL.
  for (const [key, value, mode] of [
    ['acl.access', 'user::rw-\nuser:www:rw-\ngroup::---\nmask::rw-\nother::---\n', 0o600],
    ['xattr.com.apple.quarantine', 'web', 0o660],
  ] as const) {
    const header = headerOf({
      path: 'f',
      type: 'file',
      mode: 0o660,
      sizeBytes: 0,
      modifiedMs: 0,
      more: { [`SCHILY.${key}`]: value },
    })
    const seen: unknown[] = []
    const rules = { allowsOutsideLinks: false, onWarning: (text: string) => seen.push(text) }
    for await (const change of changesOfTar([header, archiveEnd], new RemoteIndex(), rules))
      if (change.type === 'entry' && change.entry.type === 'file') seen.push(change.entry.mode)
    t.match(seen, [mode, '"./f" are not kept'])
  }
})

t.test('an import cannot complete an upload that a later import has taken over', needsPrograms('tar'), async (t) => {
  const dir = t.testdir({ from: { a: '1' } })
  const receiver = new MirrorReceiver([`${dir}/to`])
  // Each import begins by listing the receiver's files, which makes it the current one.
  const [first, second] = [await RemoteIndex.of(receiver.inventory()), await RemoteIndex.of(receiver.inventory())]
  const feed = (remote: RemoteIndex) =>
    mirrorPass(receiver, changesOfTar([tar(`${dir}/from`, '.')], remote, { allowsOutsideLinks: false }))
  await t.rejects(feed(first), /another import/)
  t.equal(await feed(second), 1)
})

/** Tests that mirroring, exports and imports keep extended attributes and ACLs, or refuse. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import t, { type Test } from 'tap'
import { saysAttributesAreLost } from '../../../../lib/model/legacy-text/transfer.js'
import { handlesAttributes, readAttributes, writeAttributes } from '../../../../lib/runtime/files/mirror/attributes.js'
import { isCopiedAttribute } from '../../../../lib/runtime/files/mirror/changes.js'
import { rejectAttributes } from '../../../../lib/runtime/files/mirror/find-attributes.js'
import { MirrorReceiver } from '../../../../lib/runtime/files/mirror/receiver.js'
import { RemoteIndex } from '../../../../lib/runtime/files/mirror/remote-index.js'
import { sendChanges } from '../../../../lib/runtime/files/mirror/send.js'
import { archiveEnd, headerOf } from '../../../../lib/runtime/files/tar.js'
import { maskWithout, recordsOf } from '../../../../lib/runtime/files/tar-attributes.js'
import { needsPrograms } from '../../../support/programs.js'
import { archiveOf, importArchive, mirrorPass, readTree } from './trees.js'

const needsLinux = { skip: !handlesAttributes() && 'needs Linux and node:ffi' }
/** user::rw-,user:33:rw-,group::r--,mask::rw-,other::--- */
const acl = Buffer.from(
  ['02000000', '01000600ffffffff', '0200060021000000', '04000400ffffffff', '10000600ffffffff', '20000000ffffffff'].join(''),
  'hex',
).toString('latin1')
const ofFile = { 'system.posix_acl_access': acl, 'user.a=b%3D': '\0\xff\n=', 'user.empty': '' }

function attributedTree(t: Test): string {
  const dir = t.testdir({ from: { file: 'content', folder: { plain: '' } } })
  writeAttributes(`${dir}/from`, '0', { 'user.long': 'x'.repeat(2_000) })
  writeAttributes(`${dir}/from/file`, '0', ofFile)
  writeAttributes(`${dir}/from/folder`, '0', { 'system.posix_acl_default': acl })
  fs.linkSync(`${dir}/from/file`, `${dir}/from/same`)
  return dir
}

t.test('each pass copies the attributes, also if nothing else has changed', needsLinux, async (t) => {
  const dir = attributedTree(t)
  const receiver = new MirrorReceiver([`${dir}/to`])
  const remote = await RemoteIndex.of(receiver.inventory())
  const changes = [
    () => {},
    () => writeAttributes(`${dir}/from/file`, '0', { 'user.empty': 'no longer' }),
    // On the receiver, the new file inherits an ACL that it does not have here.
    () => {
      fs.writeFileSync(`${dir}/new`, '')
      fs.renameSync(`${dir}/new`, `${dir}/from/folder/new`)
    },
  ]
  t.same(readAttributes(`${dir}/from/file`, '0'), ofFile)
  for (const change of changes) {
    change()
    await mirrorPass(receiver, sendChanges([`${dir}/from`], remote, { isEarly: true }))
    t.strictSame(readTree(`${dir}/to`), readTree(`${dir}/from`))
  }
})

t.test('an export keeps the attributes and its checksum', needsLinux, async (t) => {
  const dir = attributedTree(t)
  const archive = await archiveOf(`${dir}/from`)
  await importArchive(`${dir}/to`, archive)
  t.strictSame(readTree(`${dir}/to`), readTree(`${dir}/from`))
  await t.rejects(
    importArchive(`${dir}/bad`, Buffer.from(archive.toString('latin1').replace('xxx', 'xyx'), 'latin1')),
    /checksum/,
  )
})

t.test(
  'GNU tar and skein read the attributes that the other has written',
  { ...needsPrograms('tar'), ...(needsLinux.skip && needsLinux) },
  async (t) => {
    const dir = attributedTree(t)
    const flags = ['--xattrs', '--xattrs-include=*']
    fs.mkdirSync(`${dir}/unpacked`)
    execFileSync('tar', [...flags, '-xC', `${dir}/unpacked`], { input: await archiveOf(`${dir}/from`) })
    await importArchive(`${dir}/to`, execFileSync('tar', [...flags, '-cC', `${dir}/from`, '.']))
    for (const tree of ['unpacked', 'to']) t.same(readAttributes(`${dir}/${tree}/file`, '0'), ofFile, tree)
  },
)

t.test('a transfer fails if the receiver cannot keep an attribute', needsLinux, async (t) => {
  const dir = attributedTree(t)
  const older = await RemoteIndex.of([{ type: 'key', key: '00'.repeat(16) }])
  t.throws(() => [...sendChanges([`${dir}/from`], older, { isEarly: true })], /the receiving node would drop/)
  const { uid, gid } = fs.statSync(dir)
  const entry = { path: 'a/f', type: 'file', mode: 0o644, uid, gid, sizeBytes: 0, modifiedMs: 0 } as const
  const archiveWith = (value: string) => Buffer.concat([headerOf({ ...entry, more: recordsOf({ 'user.a': value }) }), archiveEnd])
  await t.rejects(importArchive(`${dir}/to`, archiveWith('x'.repeat(70_000))), /cannot store the extended attribute "user.a" of/)
  await t.rejects(importArchive(`${dir}/to`, archiveWith('x'.repeat(2_000_000))), /too long/)
  // Only root may give the implied directories their usual owner.
  await importArchive(`${dir}/to`, archiveWith('x'), { isSent: false, top: { mode: 0o755, uid, gid, holds: 'nothing' } })
  t.equal(readAttributes(`${dir}/to/a`, '0'), undefined, 'a directory that the archive only implies gets none')
})

t.test(
  'a node without node:ffi refuses only data that has attributes',
  { ...needsPrograms('tar'), ...(needsLinux.skip && needsLinux) },
  async (t) => {
    const dir = t.testdir({ plain: { file: '' }, one: { file: '' }, two: { file: '' }, three: { folder: {} } })
    t.equal(await rejectAttributes([`${dir}/plain`]), true)
    for (const [root, name, attributes] of [
      ['one', 'file', { 'user.a': 'b' }],
      ['two', 'file', { 'system.posix_acl_access': acl }],
      ['three', 'folder', { 'system.posix_acl_default': acl }],
    ] as const) {
      writeAttributes(`${dir}/${root}/${name}`, '0', attributes)
      await t.rejects(rejectAttributes([`${dir}/plain`, `${dir}/${root}`]), new RegExp(`^"./${name}/?" has an ACL`))
    }
  },
)

t.test("the host's own attributes are not copied", async (t) => {
  const copied = ['user.a', 'trusted.gfid', 'security.capability', 'security.NTACL', 'system.posix_acl_default']
  const others = ['security.selinux', 'security.ima', 'trusted.SGI_ACL_FILE', 'btrfs.compression', 'user.', '__proto__']
  t.same([...copied, ...others].filter(isCopiedAttribute), copied)
  t.equal(0o660 & maskWithout(ofFile), 0o640)
})

t.test('the warnings of a sender that drops attributes are recognised', async (t) => {
  t.ok(saysAttributesAreLost('the ACLs or extended attributes of "./a" are not kept; set them again where the data is used'))
  t.ok(saysAttributesAreLost('ACLs and extended attributes are not kept, because Node.js on h1 lacks node:ffi'))
  t.notOk(saysAttributesAreLost('the file system has ACLs of its own kind, such as those of NFS 4, which are not copied'))
})

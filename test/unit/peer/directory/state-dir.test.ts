/**
 * Tests two files in a peer's data directory. `identity.json` records the node's identity, and `control.json` holds the URL and
 * credential with which local clients connect. If the directory is encrypted with a passphrase, `control.json` is a symlink into
 * tmpfs, which keeps the credential off the disk.
 */
import { randomUUID } from 'node:crypto'
import {
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import t from 'tap'
import { createPeer } from '../../../../lib/index.js'
import { hasTmpfs, removeControlFile, writeControlFile } from '../../../../lib/peer/directory/control-file-location.js'
import { openStateDir, readIdentity, writeIdentity } from '../../../../lib/peer/directory/state-dir.js'

const identity = {
  format: 1 as const,
  cluster: 'cluster00001',
  node: 'node00000001',
  name: 'm1',
  role: 'manager' as const,
  raftId: 42,
  address: '127.0.0.1:1',
  epoch: 1,
  managers: [{ node: 'node00000001', address: '127.0.0.1:1' }],
}

t.test('an identity is read back unchanged, is readable only by its owner, and leaves no temporary file', async (t) => {
  const dir = await openStateDir(`${t.testdir()}/deep/er`)
  t.equal(await readIdentity(dir), undefined, 'none yet')
  await writeIdentity(dir, identity)
  t.same(await readIdentity(dir), identity)
  t.equal(statSync(`${dir.path}/identity.json`).mode & 0o777, 0o600)
  t.same(readdirSync(dir.path), ['identity.json'])
})

t.test('a corrupt identity is refused with an error that names the file and the remedy', async (t) => {
  const dir = await openStateDir(t.testdir())
  for (const text of ['', '{', '{}', '{"format":2}', JSON.stringify({ ...identity, role: 'king' })]) {
    writeFileSync(`${dir.path}/identity.json`, text)
    await t.rejects(readIdentity(dir), { code: 'ERR_SKEIN_CORRUPT', message: /identity\.json.*restore it from a backup/ }, text)
  }
})

t.test('the control file is private to its owner and is removed at stop', async (t) => {
  const dir = await openStateDir(t.testdir())
  await writeControlFile(dir, 'skein://x@127.0.0.1:1', 'disk')
  t.same(JSON.parse(readFileSync(`${dir.path}/control.json`, 'utf8')), { url: 'skein://x@127.0.0.1:1' })
  t.equal(statSync(`${dir.path}/control.json`).mode & 0o777, 0o600)
  await removeControlFile(dir)
  await removeControlFile(dir)
  t.same(readdirSync(dir.path), [])
})

t.test('a control file that others could read is replaced, not overwritten', async (t) => {
  const dir = await openStateDir(t.testdir({ 'control.json': 'left by a crash' }))
  chmodSync(`${dir.path}/control.json`, 0o644)
  await writeControlFile(dir, 'skein://x@127.0.0.1:1', 'disk')
  t.equal(statSync(`${dir.path}/control.json`).mode & 0o777, 0o600)
})

t.test('the control file of an encrypted directory is in tmpfs', { skip: !hasTmpfs() && 'no tmpfs' }, async (t) => {
  const dir = await openStateDir(t.testdir())
  const file = `${dir.path}/control.json`
  await writeControlFile(dir, 'skein://x@127.0.0.1:1', 'memory')
  const first = dirname(readlinkSync(file))
  t.same(JSON.parse(readFileSync(file, 'utf8')), { url: 'skein://x@127.0.0.1:1' }, 'readable at the usual path')
  t.same([statSync(first).mode & 0o777, statSync(file).mode & 0o777], [0o700, 0o600])
  await writeControlFile(dir, 'skein://y@127.0.0.1:1', 'memory')
  t.notOk(existsSync(first), 'the previous file is removed')
  const second = dirname(readlinkSync(file))
  await removeControlFile(dir)
  t.notOk(existsSync(second))
  t.same(readdirSync(dir.path), [])
  const elsewhere = t.testdir({ kept: { 'control.json': '' } })
  symlinkSync(`${elsewhere}/kept/control.json`, file)
  await removeControlFile(dir)
  t.ok(existsSync(`${elsewhere}/kept/control.json`), 'a link that leads elsewhere is not followed')
})

t.test('a copy of a directory does not remove the original’s control file', { skip: !hasTmpfs() && 'no tmpfs' }, async (t) => {
  const path = t.testdir()
  const [original, copy] = [await openStateDir(`${path}/original`), await openStateDir(`${path}/copy`)]
  const [file, copied] = [`${original.path}/control.json`, `${copy.path}/control.json`]
  await writeControlFile(original, 'skein://x@127.0.0.1:1', 'memory')
  symlinkSync(readlinkSync(file), copied)
  await removeControlFile(copy)
  t.ok(existsSync(file), 'after the copy has removed its control file')
  t.same(readdirSync(copy.path), [])
  symlinkSync(readlinkSync(file), copied)
  await writeControlFile(copy, 'skein://y@127.0.0.1:1', 'memory')
  t.match(readFileSync(file, 'utf8'), 'skein://x@', 'after a start of the copy')
  t.match(readFileSync(copied, 'utf8'), 'skein://y@')
  for (const dir of [original, copy]) await removeControlFile(dir)
})

t.test('no key stays in tmpfs after the peer’s directory is replaced', { skip: !hasTmpfs() && 'no tmpfs' }, async (t) => {
  const path = t.testdir()
  const [original, restored] = [await openStateDir(`${path}/original`), await openStateDir(`${path}/restored`)]
  const url = 'skein://x@127.0.0.1:1'
  const write = async (): Promise<string> => {
    await writeControlFile(original, url, 'memory')
    const file = readlinkSync(`${original.path}/control.json`)
    unlinkSync(`${original.path}/control.json`)
    return file
  }
  const stopped = await write()
  symlinkSync(stopped, `${restored.path}/control.json`)
  await removeControlFile(restored, url)
  t.notOk(existsSync(dirname(stopped)), 'removed when the peer stops')
  const [ended, fresh] = [dirname(await write()), dirname(await write())]
  const before = Date.now() / 1_000 - 13 * 3_600
  utimesSync(ended, before, before)
  await writeControlFile(restored, url, 'memory')
  t.same(
    [existsSync(ended), existsSync(fresh)],
    [false, true],
    'a later start removes the file of a killed peer once its certificate has expired',
  )
  await removeControlFile(restored)
  rmSync(fresh, { recursive: true })
})

t.test('the first start with a passphrase deletes a leftover unencrypted control file before joining', async (t) => {
  const dir = t.testdir({ 'control.json': 'left by a peer that was killed' })
  let isThere = true
  const join = (): Promise<string> => {
    isThere = existsSync(`${dir}/control.json`)
    return Promise.reject(new Error('far enough'))
  }
  await t.rejects(createPeer({ dir, passphrase: 'open sesame', join }), { message: /far enough/ })
  t.notOk(isThere)
})

t.test('nothing stays in tmpfs if the symlink cannot be created', { skip: !hasTmpfs() && 'no tmpfs' }, async (t) => {
  const dir = await openStateDir(t.testdir({ 'control.json': { in: 'the way' } }))
  const url = `skein://${randomUUID()}@127.0.0.1:1`
  await t.rejects(writeControlFile(dir, url, 'memory'), { code: 'ERR_SKEIN_DIR_UNUSABLE' })
  const files = readdirSync('/dev/shm').map((name) => `/dev/shm/${name}/control.json`)
  t.same(
    files.filter((file) => existsSync(file) && readFileSync(file, 'utf8').includes(url)),
    [],
  )
})

t.test('a directory that cannot be made is refused with its name', async (t) => {
  const file = `${t.testdir({ file: '' })}/file`
  await t.rejects(openStateDir(`${file}/under`), { code: 'ERR_SKEIN_DIR_UNUSABLE', detail: { dir: `${file}/under` } })
})

t.test(
  'a path where no directory can be created fails instead of looping forever',
  { skip: process.platform !== 'linux' && 'no /proc' },
  async (t) => {
    for (const dir of ['/proc/nothing', '/proc/nothing/deep/er'])
      await t.rejects(openStateDir(dir), { code: 'ERR_SKEIN_DIR_UNUSABLE', detail: { dir } })
  },
)

t.test('a file that cannot be read or written gives a directory error, not a raw system error', async (t) => {
  const dir = await openStateDir(t.testdir({ 'identity.json': { in: 'the way' }, 'control.json': { in: 'the way' } }))
  const rejected = { code: 'ERR_SKEIN_DIR_UNUSABLE', detail: { dir: dir.path } }
  await t.rejects(readIdentity(dir), rejected)
  await t.rejects(writeIdentity(dir, identity), rejected)
  await t.rejects(writeControlFile(dir, 'skein://x@127.0.0.1:1', 'disk'), rejected)
})

t.test('the stored format names the oldest skein version that can open the directory', async (t) => {
  const dir = await openStateDir(t.testdir())
  for (const [format, stored] of [
    [1, 1],
    [2, '2: start it with skein 0.2.0 or newer'],
    [3, '3: start it with skein 0.3.0 or newer'],
    [4, '4: start it with skein 0.4.0 or newer'],
  ] as const) {
    await writeIdentity(dir, { ...identity, format })
    t.has(JSON.parse(readFileSync(`${dir.path}/identity.json`, 'utf8')), { format: stored })
  }
})

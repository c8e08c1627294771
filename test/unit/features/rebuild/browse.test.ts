/** Tests listing and fetching the files of an off-site backup. The backups are real ones in an in-memory bucket. */
import * as fs from 'node:fs'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { openRun } from '../../../../lib/features/backup/off-site/read-run.js'
import { browse } from '../../../../lib/features/rebuild/browse.js'
import { archiveEnd, headerOf, paddingOf, type TarEntry } from '../../../../lib/runtime/files/tar.js'
import { archiveOf } from '../../runtime/files/trees.js'
import { key, memoryTarget, write } from '../backup/off-site/support.js'

const needsPosix = { skip: process.platform === 'win32' && 'needs links and modes' }
const volume = 'data'

async function backupOf(volumes: Readonly<Record<string, Buffer>>) {
  const target = memoryTarget()
  await write(target, { volumes })
  return browse(await openRun(target, { key }), undefined)
}

function tarOf(...entries: readonly (Partial<TarEntry> & { readonly path: string; readonly content?: string })[]): Buffer {
  const parts = entries.flatMap(({ content = '', ...entry }) => [
    headerOf({ type: 'file', mode: 0o644, modifiedMs: 0, sizeBytes: content.length, ...entry }),
    Buffer.from(content),
    paddingOf(content.length),
  ])
  return Buffer.concat([...parts, archiveEnd])
}

t.test('files and folders are listed, read and fetched', needsPosix, async (t) => {
  const dir = t.testdir({ from: { a: 'first', docs: { 'é.txt': 'accent', deep: {} }, docs2: 'namesake' } })
  fs.linkSync(`${dir}/from/a`, `${dir}/from/docs/same`)
  fs.linkSync(`${dir}/from/a`, `${dir}/from/docs/same2`)
  fs.symlinkSync('/etc/passwd', `${dir}/from/docs/out`)
  fs.chmodSync(`${dir}/from/a`, 0o4750)
  const holes = fs.openSync(`${dir}/from/holes`, 'w')
  fs.writeSync(holes, 'end', 3_000_000)
  fs.closeSync(holes)
  const backup = await backupOf({ data: await archiveOf(`${dir}/from`), 'team/data': tarOf({ path: 'theirs' }) })
  t.match(backup.volumes, [{ name: 'data' }, { name: 'data', namespace: 'team' }])
  const listed = async (at: object) =>
    (await Array.fromAsync(backup.list({ volume, ...at }))).map(({ path, link }) => (link ? `${path}>${link}` : path))
  t.same(await listed({ path: '/docs/' }), [
    'docs',
    'docs/deep',
    'docs/out>/etc/passwd',
    'docs/same>a',
    'docs/same2>a',
    'docs/é.txt',
  ])
  t.same(await listed({ namespace: 'team' }), ['theirs'])
  t.equal(await text(backup.read({ volume, path: 'docs/é.txt' })), 'accent')
  t.equal(await text(backup.read({ volume, path: 'docs/same' })), 'first')
  await t.rejects(text(backup.read({ volume, path: 'docs' })), /not a regular file/)

  t.match(await backup.fetch({ volume, path: 'docs' }, `${dir}/to`), { files: 4, sizeBytes: 11 })
  t.same(fs.readdirSync(`${dir}/to`).sort(), ['deep', 'out', 'same', 'same2', 'é.txt'])
  t.equal(fs.readFileSync(`${dir}/to/same2`, 'utf8'), 'first')
  t.match(fs.statSync(`${dir}/to/same`), { nlink: 2, mode: 0o100750 })
  await backup.fetch({ volume, path: 'holes' }, `${dir}/holes`)
  t.ok(fs.readFileSync(`${dir}/holes`).equals(fs.readFileSync(`${dir}/from/holes`)))
  t.ok(fs.statSync(`${dir}/holes`).blocks < 1_000)
  for (const at of [{ volume, path: 'doc' }, { volume: 'other' }])
    await t.rejects(backup.fetch(at, `${dir}/none`), { code: 'ERR_SKEIN_NOT_FOUND' })
  await t.rejects(backup.fetch({ volume, path: '../a' }, `${dir}/none`), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.notOk(fs.existsSync(`${dir}/none`))
})

t.test('nothing is overwritten unless asked, and then no link in the target is followed', needsPosix, async (t) => {
  const dir = t.testdir({ to: { a: 'mine', extra: 'stays' }, outside: { b: 'precious' } })
  fs.symlinkSync(`${dir}/outside/b`, `${dir}/to/b`)
  fs.symlinkSync(`${dir}/outside`, `${dir}/to/sub`)
  const backup = await backupOf({ data: tarOf(...['a', 'b', 'sub/b'].map((path) => ({ path, content: 'saved' }))) })
  const contents = () => ['to/a', 'to/b', 'to/extra', 'outside/b'].map((path) => fs.readFileSync(`${dir}/${path}`, 'utf8'))
  await t.rejects(backup.fetch({ volume, path: 'a' }, `${dir}/to/a`), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  await t.rejects(backup.fetch({ volume }, `${dir}/to`), { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  t.same(contents(), ['mine', 'precious', 'stays', 'precious'])
  await t.rejects(backup.fetch({ volume }, `${dir}/to`, { overwrite: true }), /needs a directory/)
  t.same(contents(), ['saved', 'saved', 'stays', 'precious'])
})

t.test('a target that appears while the archive is searched is neither replaced nor removed', async (t) => {
  const [dir, target] = [t.testdir(), memoryTarget()]
  await write(target, { volumes: { data: tarOf({ path: 'a', content: 'saved' }) } })
  const run = await openRun(target, { key })
  for (const [path, code] of [
    ['a', 'ERR_SKEIN_ALREADY_EXISTS'],
    ['absent', 'ERR_SKEIN_NOT_FOUND'],
  ] as const) {
    const to = `${dir}/${path}`
    // The volume's archive is opened after the first check of the target.
    const opened = new Proxy(run, {
      get(run, name) {
        if (name === 'volume') fs.mkdirSync(`${to}/mine`, { recursive: true })
        return Reflect.get(run, name)
      },
    })
    await t.rejects(browse(opened, undefined).fetch({ volume, path }, to), { code })
    t.same(fs.readdirSync(to), ['mine'])
  }
})

t.test('no path in a backup leads outside the target', needsPosix, async (t) => {
  const dir = t.testdir({ outside: { secret: 'kept' } })
  const outside = { path: 'out', type: 'link', link: `${dir}/outside` } as const
  for (const entries of [
    [{ path: '../outside/new' }],
    [{ path: `${dir}/outside/new` }],
    [outside, { path: 'out/new' }],
    [outside, { path: 'out', type: 'directory' }, { path: 'out/new' }],
    [{ path: 'h', type: 'hard-link', link: '../outside/secret' }],
    [outside, { path: 'h', type: 'hard-link', link: 'out/secret' }],
  ] as const) {
    const backup = await backupOf({ data: tarOf({ path: '.', type: 'directory', mode: 0o755 }, ...entries) })
    await t.rejects(backup.fetch({ volume }, `${dir}/to`), { code: 'ERR_SKEIN_BAD_MESSAGE' }, JSON.stringify(entries))
    t.same(fs.readdirSync(dir, { recursive: true }), ['outside', 'outside/secret'])
  }
})

t.test('the last version of a file counts that a live backup has read twice', async (t) => {
  const dir = t.testdir()
  const backup = await backupOf({ data: tarOf({ path: 'log', content: 'torn\0\0' }, { path: 'log', content: 'new' }) })
  t.match(await Array.fromAsync(backup.list({ volume })), { length: 1, 0: { sizeBytes: 3 } })
  await backup.fetch({ volume, path: 'log' }, `${dir}/log`)
  t.equal(fs.readFileSync(`${dir}/log`, 'utf8'), 'new')
  await t.rejects(text(backup.read({ volume, path: 'log' })), /changed during the backup/)
})

t.test("a backup command's single file is opened like a volume", async (t) => {
  const head = JSON.stringify({ file: 'dumps/all.sql', mode: 0o700, uid: 0, gid: 0, modifiedMs: 0 })
  const backup = await backupOf({ data: Buffer.from(`skein file ${head}\nSELECT 1`) })
  t.equal(await text(backup.read({ volume, path: 'dumps/all.sql' })), 'SELECT 1')
})

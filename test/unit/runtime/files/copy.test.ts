/** Tests the tar archives that copy files into and out of tasks: path traversal, truncated archives, and a round trip. */
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { checkedTar } from '../../../../lib/runtime/files/copy/checked-tar.js'
import { EntryRules } from '../../../../lib/runtime/files/copy/entry-rules.js'
import { packCopy, unpackCopy } from '../../../../lib/runtime/files/copy/index.js'
import { archiveEnd, headerOf, paddingOf, type TarEntry } from '../../../../lib/runtime/files/tar.js'

const rejected = { code: 'ERR_SKEIN_BAD_MESSAGE' }
const entry = (type: TarEntry['type'], path: string, link = '') =>
  headerOf({ type, path, link, mode: 0o755, sizeBytes: 0, modifiedMs: 0 })
const file = (path: string, mode = 0o644) =>
  Buffer.concat([headerOf({ type: 'file', path, mode, sizeBytes: 3, modifiedMs: 5_000 }), Buffer.from('new'), paddingOf(3)])
const archive = (...entries: Buffer[]) => Readable.from([...entries, archiveEnd])
/** The directory that is copied. `unpackCopy(archive, 'top', target)` extracts it as `target`. */
const top = entry('directory', 'top')

t.test('no archive writes outside its destination', async (t) => {
  const root = t.testdir({ outside: { victim: 'old' } })
  const outside = join(root, 'outside')
  const cases = {
    'a parent': [file('top/../outside/victim')],
    'a sibling': [file('outside/victim')],
    'an absolute path': [file(`${outside}/victim`)],
    'beneath an absolute link': [entry('link', 'top/l', outside), file('top/l/victim')],
    'beneath a relative link': [entry('link', 'top/l', '../outside'), file('top/./l//victim')],
    'a directory in place of a link': [entry('link', 'top/l', outside), entry('directory', 'top/l'), file('top/l/victim')],
    'a link in place of a directory': [entry('directory', 'top/d'), entry('link', 'top/d', outside), file('top/d/victim')],
    'a link in place of the top': [entry('link', 'top', outside), file('top/victim')],
    'beneath a link that was there': [file('top/there/victim')],
    'a hard link to a parent': [entry('hard-link', 'top/h', 'top/../outside/victim')],
    'a hard link to an absolute path': [entry('hard-link', 'top/h', `${outside}/victim`)],
    'a hard link through a link': [entry('hard-link', 'top/h', 'top/there/victim')],
    'a hard link to a link': [entry('link', 'top/l', outside), entry('hard-link', 'top/h', 'top/l'), file('top/h/victim')],
  }
  for (const [name, entries] of Object.entries(cases)) {
    const target = join(root, name)
    mkdirSync(target)
    symlinkSync(outside, join(target, 'there'))
    await t.rejects(unpackCopy(archive(top, ...entries), 'top', target), rejected, name)
  }
  await unpackCopy(archive(top, entry('link', 'top/l', `${outside}/victim`), file('top/l', 0o4755)), 'top', join(root, 'in'))
  t.equal(lstatSync(join(root, 'in/l')).mode, 0o100755, 'a file replaces a link, and is not set-user-ID')
  t.strictSame(readdirSync(outside), ['victim'])
  t.equal(readFileSync(join(outside, 'victim'), 'utf8'), 'old')
  t.equal(lstatSync(join(outside, 'victim')).nlink, 1)
})

t.test('an upload is refused before the entry that leads outside is passed on', async (t) => {
  const link = entry('link', 'l', '/etc')
  for (const bad of [[file('../a')], [link, file('l/a')], [link, entry('hard-link', 'h', 'l'), file('h/a')], [file('.')]]) {
    const [rules, passed] = [new EntryRules(), [] as Uint8Array[]]
    await t.rejects(async () => {
      for await (const chunk of checkedTar(archive(top, ...bad), (each) => void rules.add(each))) passed.push(chunk)
    }, rejected)
    t.notOk(Buffer.concat(passed).includes('new'))
  }
})

t.test('a truncated archive fails, and leaves the old file intact', async (t) => {
  const full = Buffer.concat([top, file('top/a'), archiveEnd])
  t.strictSame(await buffer(checkedTar(Readable.from([full.subarray(0, 700), full.subarray(700)]))), full)
  for (const length of [0, 100, 512, 1025, 1536])
    await t.rejects(buffer(checkedTar(Readable.from([full.subarray(0, length)]))), rejected, `${length} bytes`)
  const dir = t.testdir({ a: 'old' })
  await t.rejects(unpackCopy(Readable.from([full.subarray(0, 1025)]), 'top', dir), rejected)
  t.strictSame([readdirSync(dir), readFileSync(join(dir, 'a'), 'utf8')], [['a'], 'old'])
})

t.test('a packed directory is unpacked with its names, modes, times and links', async (t) => {
  const root = t.testdir({ from: { '.git': { ü: '' } } })
  const [from, to] = [join(root, 'from'), join(root, 'to')]
  writeFileSync(join(from, 'large'), Buffer.alloc(200_001, 'ab'), { mode: 0o700 })
  symlinkSync('../nowhere', join(from, 'link'))
  await unpackCopy(packCopy(from, 'nämé', t.fail), 'nämé', to)
  t.ok(readFileSync(join(to, 'large')).equals(Buffer.alloc(200_001, 'ab')))
  const [was, is] = [from, to].map((dir) => lstatSync(join(dir, 'large')))
  t.match(is, { mode: 0o100700, mtimeMs: Math.floor((was?.mtimeMs ?? 0) / 1000) * 1000 })
  t.equal(readlinkSync(join(to, 'link')), '../nowhere')
  t.ok(existsSync(join(to, '.git/ü')))
})

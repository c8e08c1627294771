/**
 * Tests the files that a deploy uploads: packing them as a tar archive, rejecting damaged or unsafe archives, and merging a new
 * version into a node's copy that tasks may have changed.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { folderInMemory } from '../../../../lib/runtime/files/folder.js'
import { type FileListing, type FileState, planMerge } from '../../../../lib/runtime/files/merge.js'
import { digestOf, packFolder } from '../../../../lib/runtime/files/pack.js'
import { readSent, rootName } from '../../../../lib/runtime/files/sent-archive.js'
import { archiveEnd, headerOf, type TarEntry } from '../../../../lib/runtime/files/tar.js'
import { readTar } from '../../../../lib/runtime/files/tar-reader.js'

/** `name` is the folder's path in messages. Within an archive, all paths begin with the fixed directory `rootName`. */
const options = { name: './x', use: 'mount' } as const
const seeded = { seed: 39, numRuns: 100 }

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

t.test('what is packed is read again, whatever the order of the files and the size of the chunks', async (t) => {
  const name = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 60 }).filter((text) => !/[/\0.]/.test(text))
  const files = fc.dictionary(name, fc.uint8Array({ maxLength: 700 }), { maxKeys: 4 })
  const property = fc.property(files, fc.integer({ min: 100, max: 900 }), async (input, size) => {
    const bytes = Buffer.concat(await collect(packFolder(folderInMemory(input, options))))
    const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) => bytes.subarray(at * size, (at + 1) * size))
    let count = 0
    for await (const { path, type, content } of readTar(chunks)) {
      const wanted = input[Buffer.from(path.slice(rootName.length + 1), 'latin1').toString()]
      if (type === 'file' && wanted && Buffer.concat(await collect(content)).equals(wanted)) count++
    }
    const reversed = Object.fromEntries(Object.entries(input).reverse())
    const [a, b] = await Promise.all([input, reversed].map((each) => digestOf(folderInMemory(each, options))))
    return count === Object.keys(input).length && a === b
  })
  await t.resolves(fc.assert(property, seeded))
})

t.test('a damaged archive is read or refused as damaged, and nothing else happens', async (t) => {
  const full = Buffer.concat(await collect(packFolder(folderInMemory({ ['é'.repeat(80)]: Buffer.from('text') }, options))))
  const property = fc.property(fc.nat(full.length - 1), fc.nat(255), fc.nat(2 * full.length), async (at, byte, end) => {
    const bytes = Buffer.from(full).fill(byte, at, at + 1)
    return await collect(readTar([bytes.subarray(0, end)])).then(Boolean, ({ code }) => code === 'ERR_SKEIN_BAD_MESSAGE')
  })
  await t.resolves(fc.assert(property, { ...seeded, numRuns: 400 }))
})

t.test('an archive that leads outside its folder is refused by name', async (t) => {
  type Row = readonly [path: string, type: TarEntry['type'], link?: string]
  async function* archive(rows: readonly Row[]) {
    for (const [path, type, link = ''] of [['', 'directory'] as Row, ...rows])
      yield headerOf({ path: rootName + path, type, link, mode: 0o6755, sizeBytes: 0, modifiedMs: 0 })
    yield archiveEnd
  }
  const read = (...rows: readonly Row[]) => collect(readSent(archive(rows), './x', { bytesMax: 1, entriesMax: 4 }))
  await t.rejects(read(['/../a', 'file']), /\.\.\/a lies outside/)
  await t.rejects(read(['/..', 'directory']), /\.\. lies outside/)
  await t.rejects(read(['/a', 'link', '.'], ['/a/b', 'file']), /a\/b lies outside/)
  await t.rejects(read(['/a', 'link', '.'], ['/a', 'file']), /a lies outside/)
  await t.rejects(read(['/a', 'link', '/etc']), /a is a link to \/etc, which leads outside/)
  await t.rejects(read(['/a', 'link', 'b/..'], ['/b', 'link', '.']), /a is a link to b\/\.\./)
  await t.rejects(read(['/a', 'link', 'a']), /a is a link/)
  await t.rejects(read(['/a', 'hard-link', 'b']), /a is not a file/)
  await t.rejects(read([`/${rootName}`, 'link', '.']), /reserved name/)
  await t.rejects(read(...['/a', '/b', '/c', '/d'].map((path): Row => [path, 'file'])), /more than 4 files/)
  t.match(await read(['/d', 'directory'], ['/d/up', 'link', '../f'], ['/f', 'file']), [{}, {}, {}, { mode: 0o755 }])
})

/** Parses a listing such as `a=1 d/ d/b=2`, where `a=1` is a file with its content, and `d/` a directory. */
function listing(text: string): FileListing {
  const shape = (content?: string): FileState => ({
    type: content ? 'file' : 'directory',
    content: content ?? '',
    mode: 0,
    uid: 0,
    gid: 0,
  })
  const items = text
    .split(' ')
    .filter(Boolean)
    .map((item) => item.replace(/\/$/, '').split('='))
  return new Map([[rootName, shape()], ...items.map(([path, content]) => [`${rootName}/${path}`, shape(content)] as const)])
}

t.test('a merge leaves what a task has changed, and follows the new version elsewhere', async (t) => {
  // `base` is the last deployed version, `now` the node's copy (`t` is content that a task wrote), and `next` the new version. In
  // `outcome`, `+` is written, `-` removed and `!` kept as it is. `pending` is a path that an interrupted merge was writing.
  //
  // Two rules also keep files that no task has changed. A directory to which a task has added files keeps its deployed ones if it
  // would lose most of them, not counting renames. A database (PostgreSQL's directory, or an SQLite file with its `-wal`) is kept
  // whole once any part has changed.
  const table: readonly (readonly [base: string, now: string, next: string, outcome: string, pending?: string])[] = [
    ['a=1 b=1', 'a=1 b=1', 'a=2 c=1', '+a +c -b'],
    ['a=1 b=1', 'a=t', 'a=2 b=2', '!a !b'],
    ['', 'a=t', 'a=1', '!a'],
    ['a=1', 'a=t', '', '!a'],
    ['a=1', 'a=2', 'a=2', ''],
    ['d/ d/a=1', 'd/ d/a=1', '', '-d'],
    ['d/ d/a=1', 'd/ d/a=1 d/t=t', 'd=1', '!d/a !d'],
    ['h=0 a=1 b=2', 'h=0 a=1 b=2 t=t', 'h=0', '!a !b'],
    ['h=0 a=1 b=2', 'h=0 a=1 b=2', 'h=0', '-a -b'],
    ['h=0 a=1 b=2', 'h=0 a=1 b=2 t=t', 'h=0 a=1', '-b'],
    ['h=0 a=1 b=2', 'h=0 a=1 b=2 t=t', 'h=0 c=1 d=2', '+c +d -a -b'],
    ['h=0 old/ old/a=1 old/b=2', 'h=0 old/ old/a=1 old/b=2 new/ new/t=t', 'h=0', '!old/a !old/b !old'],
    ['a=1 b=2 c=3 d=4 u/ u/a=5', 'a=1 b=2 c=3 d=4 u/ u/a=5 u/t=t', 'a=1 b=2 c=3 u/', '-d !u/a'],
    ['d/ d/a=1', 'd=t', 'd/ d/a=2 d/b=1', '!d'],
    ['d=1', 'd=1', 'd/ d/a=1', '+d +d/a'],
    ['a=1', 'a=cut', 'a=2', '+a', 'a'],
    [
      'db/ db/PG_VERSION=1 db/x=1 c=1',
      'db/ db/PG_VERSION=1 db/x=1 db/y=t c=1',
      'db/ db/PG_VERSION=1 db/x=2 db/z=1 c=2',
      '+c !db',
    ],
    ['s.db=1', 's.db=1 s.db-wal=t', 's.db=2', '!s.db'],
    ['s.db=1', 's.db=t', 's.db=1 s.db-wal=1', '!s.db'],
  ]
  for (const [base, now, next, outcome, pending] of table) {
    const listings = { base: listing(base), now: listing(now), next: listing(next) }
    const { write, remove, retained } = planMerge({ ...listings, isComplete: true, pending: new Set([`${rootName}/${pending}`]) })
    const marked = (mark: string, paths: Iterable<string>) => [...paths].map((path) => mark + path.slice(rootName.length + 1))
    t.equal(
      [...marked('+', write.keys()), ...marked('-', remove), ...marked('!', retained)].join(' '),
      outcome,
      `${base} → ${now} → ${next}`,
    )
  }
})

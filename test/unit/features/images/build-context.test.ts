/**
 * Tests how a Docker build context is packed into a tar archive (`openContext`), and how the node that builds reads it
 * (`ContextFile`).
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import * as fc from 'fast-check'
import t from 'tap'
import { openContext } from '../../../../lib/features/images/index.js'
import { ContextFile } from '../../../../lib/runtime/drivers/docker/build/context-file.js'
import { archiveEnd, headerOf, paddingOf } from '../../../../lib/runtime/files/tar.js'
import { needsPrograms } from '../../../support/programs.js'

t.test('tar reads the context, without what .dockerignore excludes', needsPrograms('tar'), async (t) => {
  const long = 'n'.repeat(150)
  const context = t.testdir({
    Dockerfile: 'ARG BASE=unused\nFROM $BASE AS a\nFROM a\nCOPY --from=tools.test/x /x /x\nCOPY --from=0 /y /y',
    '.dockerignore': '# notes\r\n**/*.log\n/modules/\n!modules/keep\n*.[mt]d\nDockerfile\n.env',
    '.env': 'secret',
    aenv: '',
    'a.md': '',
    modules: { keep: '', drop: '' },
    src: { 'a.log': '', 'a.md': '', [long]: 'x'.repeat(600_001) },
    link: t.fixture('symlink', 'src'),
  })
  const { pieces, registries, dockerfile } = await openContext({ context, args: { BASE: 'base.test:5000/node' } })
  t.same(registries, ['base.test:5000', 'tools.test'])
  const input = await buffer(pieces)
  const names = execFileSync('tar', ['-tf', '-'], { input }).toString().trim().split(/\/?\n/)
  t.same(names, ['aenv', 'link', 'modules/keep', 'src', 'src/a.md', `src/${long}`, dockerfile, '.dockerignore'])
  t.equal(execFileSync('tar', ['-xOf', '-', `src/${long}`], { input }).length, 600_001)
  await t.rejects(openContext({ context: join(context, 'none') }), /is not a directory/)
  await t.rejects(openContext({ context: join(context, 'src') }), /Dockerfile does not exist/)
})

t.test('the building node reads any name and content back, and refuses a damaged archive cleanly', async (t) => {
  const names = fc.string({ unit: fc.constantFrom('a', ' ', '=', '\n', '\xe9'), minLength: 1, maxLength: 200, size: 'max' })
  const property = fc.property(
    names,
    fc.uint8Array({ maxLength: 1_100 }),
    fc.nat(),
    fc.nat(255),
    async (name, data, at, byte) => {
      const entry = { path: `dir/${name}`, type: 'file', mode: 0o640, sizeBytes: data.length, modifiedMs: 0 } as const
      const archive = Buffer.concat([headerOf(entry), data, paddingOf(data.length), archiveEnd])
      const full = await ContextFile.of(Readable.from([archive]))
      const [parent, file] = await full.entries()
      const content = await buffer(Readable.from(file?.content() ?? [])).finally(() => full.close())
      archive[at % archive.length] = byte
      const damaged = await ContextFile.of(Readable.from([archive]))
      const isClean = await damaged
        .entries()
        .then(Array.isArray, (error: Error) => error.message.includes('not a whole tar archive'))
      await damaged.close()
      return parent?.path === 'dir' && file?.path === entry.path && content.equals(data) && isClean
    },
  )
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 200 }))
})

t.test("a peer's keys and data stay out of the context, wherever its directory is", needsPrograms('tar'), async (t) => {
  const own = { 'identity.json': '', 'keys.json': '', 'control.json': '', raft: '' }
  const context = t.testdir({
    Dockerfile: 'FROM a',
    '.skein': { ...own },
    a: { ...own, 'app.js': '' },
    src: { 'keys.json': '', db: '' },
  })
  const input = await buffer((await openContext({ context })).pieces)
  const names = execFileSync('tar', ['-tf', '-'], { input }).toString().trim().split(/\/?\n/)
  t.same(names.slice(0, -2), ['.skein', 'Dockerfile', 'a', 'a/app.js', 'src', 'src/db', 'src/keys.json'])
})

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { openContext } from '../../lib/images/index.js'

t.test('tar reads the context, without what .dockerignore excludes', async (t) => {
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

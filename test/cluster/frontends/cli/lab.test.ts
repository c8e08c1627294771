/** Tests the Raft lab, a teaching page that runs Raft in the browser, as built into `npm/`. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, linkSync, readdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { runInNewContext } from 'node:vm'
import { build } from 'esbuild'
import t from 'tap'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

const published = fileURLToPath(new URL('../../../../npm/', import.meta.url))
const command = [join(published, 'cli.js'), 'lab']
const skeinLab = (...args: string[]) => promisify(execFile)(process.execPath, [...command, ...args])

t.test('skein/raft/core bundles for a browser and runs without the globals of Node', async (t) => {
  const contents = `
    import { RawNode, MemoryStorage, encodeConfChange, decodeConfChange } from 'skein/raft/core'
    const node = new RawNode({ id: 1, electionTick: 10, heartbeatTick: 1, storage: new MemoryStorage() })
    node.applyConfChange(decodeConfChange(encodeConfChange({ changes: [{ type: 'v', nodeId: 1 }] })))
    node.campaign()
    node.ready()
    node.advance()
    globalThis.state = node.status().raftState`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: published },
    bundle: true,
    platform: 'browser',
    write: false,
    tsconfigRaw: {},
    logLevel: 'error',
  })
  t.equal(runInNewContext(`${outputFiles[0]!.text}; state`, { TextEncoder, TextDecoder }), 'StateLeader')
})

t.test('all pages together are at most 150 KB compressed', async (t) => {
  const pages = readdirSync(published).filter((name) => name.endsWith('.html.gz'))
  t.ok(pages.includes('raft-lab.html.gz'))
  t.ok(pages.reduce((bytes, name) => bytes + readFileSync(join(published, name)).length, 0) <= 150_000)
})

t.test('skein lab --out refuses to overwrite its input under any name, and overwrites its earlier output', async (t) => {
  const course = 'lessons: []\n'
  const cwd = t.testdir({ 'c.yaml': course, 'lab.html': 'old', sub: {} })
  symlinkSync('c.yaml', join(cwd, 'soft'))
  symlinkSync('.', join(cwd, 'here'))
  linkSync(join(cwd, 'c.yaml'), join(cwd, 'hard'))
  const save = async (input: string, out: string) => {
    const deps = fakeDeps({ cwd })
    return { code: await run(deps, '', 'lab', '--course', input, '--out', out), err: deps.err() }
  }
  const refusal = { code: 2, err: /out: cannot use .* would overwrite the input .*; name another file/ }
  for (const name of ['c.yaml', './sub/../c.yaml', join(cwd, 'c.yaml'), 'soft', 'hard', 'here/c.yaml']) {
    t.match(await save('c.yaml', name), refusal, `--out ${name}`)
    t.match(await save(name, 'c.yaml'), refusal, `--course ${name}`)
  }
  t.equal(readFileSync(join(cwd, 'c.yaml'), 'utf8'), course)
  t.match(await save('c.yaml', 'lab.html'), { code: 0 })
  t.match(readFileSync(join(cwd, 'lab.html'), 'utf8'), '<title>Raft lab')
})

t.test('skein lab --out refuses to overwrite the page that it reads from the package', async (t) => {
  // In a copy of the package, so that a failure does not damage the build.
  const dir = t.testdir()
  cpSync(published, join(dir, 'dist/npm'), { recursive: true, filter: (path) => !/\.map$|[\\/]types$/.test(path) })
  cpSync(join(published, '../../package.json'), join(dir, 'package.json'))
  symlinkSync(join(published, '../../node_modules'), join(dir, 'node_modules'))
  const args = [join(dir, 'dist/npm/cli.js'), 'lab', '--out', join(dir, 'dist/npm/raft-lab.html.gz')]
  await t.rejects(promisify(execFile)(process.execPath, args), { code: 2, stderr: /would overwrite the input/ })
})

t.test('skein lab serves only its page, refuses a taken port, and stops at Ctrl-C', { timeout: 60_000 }, async (t) => {
  const child = spawn(process.execPath, [...command, '--listen', '127.0.0.1:0'])
  t.teardown(() => child.kill())
  const url = new URL(String(await once(child.stdout, 'data')))
  t.match(await (await fetch(url)).text(), '<title>Raft lab')
  t.equal((await fetch(new URL('cli.js', url))).status, 404)
  await t.rejects(skeinLab('--listen', url.host), { code: 2, stderr: /listen: cannot use/ })
  child.kill('SIGINT')
  t.same(await once(child, 'exit'), [0, null])
})

/**
 * test-deps/ lists the packages that only the slower suites need. The test runner installs them on demand, and symlinks each into
 * the root's node_modules. `createProject` makes a temporary repository with the real runner, whose exit code is `end`.
 */
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { read, root } from '../../support/documents.js'
import { createProject } from './project.js'

t.test("no link replaces a package of the root's lock file", async (t) => {
  const { packages } = JSON.parse(read('package-lock.json'))
  const linked = Object.keys(JSON.parse(read('test-deps/package.json')).dependencies)
  t.strictSame(
    linked.filter((name) => `node_modules/${name}` in packages),
    [],
  )
})

t.test('a suite whose packages cannot be installed fails with that reason', async (t) => {
  const { dir, write, writeTest, run } = createProject(t)
  for (const path of ['scripts/build.mjs', 'scripts/test-deps.mjs']) cpSync(join(root, path), join(dir, path))
  const dependencies = { gone: 'file:gone.tgz' }
  const packages = { '': { dependencies }, 'node_modules/gone': { version: '1.0.0', resolved: 'file:gone.tgz' } }
  write('test-deps/package.json', JSON.stringify({ dependencies }))
  write('test-deps/package-lock.json', JSON.stringify({ lockfileVersion: 3, packages }))
  writeTest('system/any', 't.pass()')
  const { output, end } = await run('--suite', 'system')
  t.equal(end, 1)
  t.match(output, /gone\.tgz.*test-deps\/ could not be installed.*\n0 passed, 1 failed\n$/s)
})

/**
 * Tests the test runner's cache of passed files, which lets an interrupted release run resume. A result is valid only for the
 * same sources and environment. `createProject` makes a temporary git repository with the real runner.
 */
import { readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { needsPrograms } from '../../support/programs.js'
import { createProject } from './project.js'

const load = (name: string) => import(new URL(`../../../../scripts/test/${name}.mjs`, import.meta.url).href)
const [{ Results }, { environmentOf, hashSources }] = await Promise.all(['results', 'inputs'].map(load))
const [pass, timeout] = [{ passed: 12, failed: 0, skipped: 0 }, 200_000]
t.setTimeout(timeout)

t.test('a killed run continues, and --fresh starts again', { timeout, ...needsPrograms('git') }, async (t) => {
  const { writeTest, run } = createProject(t)
  // Runs the release suite's files of the drill, which are stubs here. The result's `end` is the exit code or signal.
  const release = (...flags: string[]) => run('--suite', 'release', 'drill', ...flags)
  const [passing, failing] = ['pass', 'fail'].map((how) => `t.test('a', async (t) => t.${how}())`) as [string, string]
  writeTest('simulation/drill/seeds-1.release', passing)
  // The runner runs this file on its own, after the other has finished.
  writeTest('system/drill.release', `process.kill(process.ppid, 'SIGKILL'); process.exit()`)
  t.match(await release(), { end: 'SIGKILL' })

  writeTest('simulation/drill/seeds-1.release', failing)
  writeTest('system/drill.release', passing)
  // `seeds-1` would fail now, but its cached pass is used. The build step counts as the third pass.
  t.match(await release(), {
    end: 0,
    output: /seeds-1.release \(passed in an earlier run\).*not repeated: 1 .*\n3 passed, 0 failed\n$/s,
  })
  t.match(await run('--suite', 'release', 'simulation/drill', '--fresh'), { end: 1, output: /\n1 passed, 1 failed\n$/ })
})

t.test('only a complete pass is cached, and a partly written result is ignored', needsPrograms('git'), async (t) => {
  const { dir, write } = createProject(t)
  const results = new Results(dir)
  const outcomes = { passed: pass, failed: { ...pass, failed: 1 }, skipped: { ...pass, skipped: 1 } }
  for (const [job, outcome] of Object.entries(outcomes)) results.add(job, outcome)
  // `passedIn` returns the cached number of passed tests, or undefined if the job must run again.
  t.strictSame(
    Object.keys(outcomes).map((job) => results.passedIn(job)),
    [12, undefined, undefined],
  )

  const path = `.tap/passed/${readdirSync(join(dir, '.tap/passed'))[0]}`
  for (const torn of ['', '\0\0\0', 'null', '{}', readFileSync(join(dir, path), 'utf8').slice(0, -2)]) {
    write(path, torn)
    t.equal(results.passedIn('passed'), undefined)
  }
  results.add('passed', pass)
  t.equal(new Results(dir).passedIn('passed'), 12)

  write('lib/new.ts', '')
  t.equal(new Results(dir).passedIn('passed'), undefined, 'a change invalidates it')
  t.match(results.add('late', pass), /changed during this run/)
  t.equal(results.passedIn('late'), undefined)
})

t.test('any change of a source changes the hash, whether git tracks it or not', needsPrograms('git'), async (t) => {
  const { dir, write, git } = createProject(t)
  const hashes = new Set([hashSources(dir)])
  const hasChanged = () => hashes.size < hashes.add(hashSources(dir)).size
  for (const path of ['lib/a.ts', 'test/data/a.log', 'scripts/a.sh', 'examples/a.yaml', 'docs/a.md', 'package-lock.json']) {
    write(path, '1')
    t.ok(hasChanged(), path)
  }
  git('add', 'lib')
  for (const path of ['scripts/test/record.tsv', 'site/generated/a.md', 'output.txt']) write(path, '1')
  t.notOk(hasChanged(), 'neither staging nor output is a change')
  write('lib/a.ts', '2')
  t.ok(hasChanged(), 'an edit')
  renameSync(join(dir, 'lib/a.ts'), join(dir, 'lib/b.ts'))
  t.ok(hasChanged(), 'a rename')
  rmSync(join(dir, 'lib/b.ts'))
  t.ok(hasChanged(), 'a removal')
})

t.test('the cache key covers the Node and Docker versions, flags and test settings', async (t) => {
  const of = (options: object) => environmentOf({ node: process.execPath, flags: [], ...options })
  t.equal(of({}).node, process.version)
  t.equal(of({ variables: { SKEIN_TEST_DOCKERD: process.execPath } }).engine, process.version, 'the engine tells its version')
  for (const other of [{ flags: ['--jitless'] }, { variables: { SKEIN_SIM_SEEDS: '1' } }]) t.strictNotSame(of(other), of({}))
  t.strictSame(of({ variables: { SSH_TTY: 'another' } }), of({}))
})

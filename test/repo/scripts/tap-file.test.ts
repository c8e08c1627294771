/**
 * Tests `runTapFiles`, with which the test runner runs tap files in one child process. In its outcome, `failureText` is the text of the
 * failure report, and `reasons` are the reasons for skipped tests.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { until } from '../../../bench/raft/cluster.js'
import { readProcess } from '../../../lib/frontends/cli/demo/processes.js'

interface Outcome {
  readonly passed: number
  readonly failed: number
  readonly skipped: number
  readonly reasons: readonly string[]
  readonly failureText: string
  readonly costs: ReadonlyMap<string, { readonly wall: number; readonly cpu: number }>
}
type RunTapFiles = (
  name: string,
  paths: readonly string[],
  o: { readonly limitMs: number; readonly maySkip?: RegExp },
) => Promise<Outcome>

const script = new URL('../../../../scripts/test/tap-file.mjs', import.meta.url).href
const { runTapFiles } = (await import(script)) as { readonly runTapFiles: RunTapFiles }

/**
 * A test file that starts a detached and an ordinary child process, writes their pids and its temporary directory to a file, and
 * then hangs.
 */
const hanging = `
import { spawn } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from ${JSON.stringify(import.meta.resolve('tap'))}
t.test('outer', async (t) => {
  await t.test('passes', async (t) => t.pass())
  await t.test('waits for ever', async (t) => {
    const pids = [true, false].map((detached) => spawn('sleep', ['1000'], { detached, stdio: 'inherit' }).pid)
    const dir = mkdtempSync(join(tmpdir(), 'left-'))
    writeFileSync(process.env.STARTED, JSON.stringify({ pids, dir }))
    console.log('its last line')
    t.fail('seed 7', { replay: 'play 7' })
    // Even its timers are blocked.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  })
})`

t.test('a file of tests that hangs is ended with all that it started, and the report says where it hung', async (t) => {
  const dir = t.testdir({ 'hanging.test.mjs': hanging })
  const started = join(dir, 'started.json')
  process.env.STARTED = started
  const outcome = await runTapFiles('hanging', [join(dir, 'hanging.test.mjs')], { limitMs: 20_000 })
  t.match(outcome, { passed: 1, failed: 1 })
  t.match(outcome.failureText, /hanging > outer > waits for ever: it had not ended after 20 s; last result: not ok 1 - seed 7/)
  t.match(outcome.failureText, /waits for ever > seed 7\n+replay: play 7\n/, 'the case that failed before is shown')
  t.match(outcome.failureText, /last output of hanging:\nits last line/)
  const left = JSON.parse(readFileSync(started, 'utf8')) as { readonly pids: readonly number[]; readonly dir: string }
  for (const pid of left.pids) await until(`process ${pid} is gone`, () => readProcess(pid) === undefined, 5_000)
  t.notOk(existsSync(left.dir), 'its temporary directory is gone')
})

async function outcomeOf(t: Test, body: string, maySkip = /./): Promise<Outcome> {
  const dir = t.testdir({ 'one.test.mjs': `import t from ${JSON.stringify(import.meta.resolve('tap'))}\n${body}` })
  return await runTapFiles('one', [join(dir, 'one.test.mjs')], { limitMs: 200_000, maySkip })
}

for (const stray of ['setImmediate(() => { throw new Error("astray") })', 'void Promise.reject(new Error("astray"))'])
  t.test(`an error that nobody catches fails the file, and is shown: ${stray}`, async (t) => {
    const wait = 'await new Promise((resolve) => setTimeout(resolve, 1))'
    const { failed, failureText } = await outcomeOf(
      t,
      `t.test('a', async (t) => { ${wait}; ${stray}; ${wait}; ${wait}; t.pass() })`,
    )
    t.ok(failed > 0)
    t.match(failureText, 'astray')
  })

t.test(
  'tests that run together are counted one by one, a skip gives its reason, and places are those of the sources',
  async (t) => {
    const documents = JSON.stringify(import.meta.resolve('../../support/documents.js'))
    const outcome = await outcomeOf(
      t,
      `t.jobs = 4
    t.test('passes', async (t) => t.pass())
    t.test('fails', async (t) => t.equal(1, 2))
    t.test('throws', async () => (await import(${documents})).read('no such page'))
    t.test('skips', { skip: 'needs a moon' }, async (t) => t.pass())`,
    )
    t.match(outcome, { passed: 1, failed: 2, skipped: 1, reasons: ['needs a moon'] })
    t.match(outcome.failureText, /not ok: one > fails > should be equal.*test\/support\/documents\.ts:\d+/s)
  },
)

t.test('a skip fails unless its reason is allowed', async (t) => {
  const body = `for (const skip of ['needs a moon', 'needs docker']) t.test('a', { skip }, async (t) => t.pass())`
  t.match(await outcomeOf(t, body, /moon/), { failed: 1, skipped: 1, failureText: /should run: needs docker/ })
})

t.test(
  'each file of a process has its own cost, with that of its children',
  { skip: process.platform !== 'linux' && 'needs /proc' },
  async (t) => {
    const file = `import { execFileSync } from 'node:child_process'
    import t from ${JSON.stringify(import.meta.resolve('tap'))}
    t.test('a', async (t) => t.ok(execFileSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 300_000);'])))`
    const dir = t.testdir({ 'a.mjs': file, 'b.mjs': file })
    const paths = [join(dir, 'a.mjs'), join(dir, 'b.mjs')]
    const { passed, costs } = await runTapFiles('both', paths, { limitMs: 200_000 })
    t.strictSame([passed, [...costs.keys()]], [2, paths])
    for (const { cpu } of costs.values()) t.ok(cpu > 0.25)
  },
)

t.test('no file can silently keep the later files of its process from running', async (t) => {
  const head = `import t from ${JSON.stringify(import.meta.resolve('tap'))}\n`
  const passing = `t.test('a', async (t) => t.pass())\n`
  for (const [first, message] of [
    [`${passing}t.end()`, /b\.mjs/],
    [`await ${passing}process.exit(0)`, /before these files: .*b\.mjs/],
    [`t.plan(0, 'needs a moon')`, /before these files: .*b\.mjs/],
    ['', /a\.mjs: it holds no test/],
  ] as const) {
    const dir = t.testdir({ 'a.mjs': head + first, 'b.mjs': head + passing })
    const outcome = await runTapFiles('both', [join(dir, 'a.mjs'), join(dir, 'b.mjs')], { limitMs: 200_000 })
    t.match(outcome, { failed: 1, failureText: message }, JSON.stringify(first))
  }
})

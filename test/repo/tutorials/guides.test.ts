/** Runs the complete programs that open the guides, as they are printed. Each needs only Node. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { freshDir } from '../../support/cluster.js'
import { blocks, page, read, root } from '../../support/documents.js'

interface Program {
  readonly prints: RegExp
  /** Code to append, if the program only waits for work. */
  readonly trigger?: string
  /** The signal that stops a program that keeps running. It is sent once the output matches. */
  readonly signal?: NodeJS.Signals
}

const addPing = `const { createServer } = await import('node:http')
const server = createServer((request, response) => response.end())
await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
console.log(await (await pings.add({ url: 'http://127.0.0.1:' + server.address().port })).result())
server.close()`

const programs: Readonly<Record<string, Program>> = {
  'thread-mode': { prints: /^the lock is still held\n$/ },
  cache: { prints: /^\{ id: '42', name: 'Ada' \}\n$/ },
  coordination: { prints: /^updating invoice 42 with fencing token \d+\n(exporting\n)+$/, signal: 'SIGINT' },
  cron: {
    prints: /^writing the report of \d{4}-\S+Z\n$/,
    // The job is registered in the background, and cannot be triggered before that.
    trigger: "while (await peer.duties.run('report').then(() => false, () => true));",
    signal: 'SIGINT',
  },
  'from-redis': { prints: /^sending to ada@example\.com\n$/ },
  'queues/flows': { prints: /^sent the payment for order 7 to ada@example\.com\n$/ },
  'queues/schedules': {
    prints: /^sending the report of user 1\n/m,
    trigger: 'await reports.add({ user: 1 })',
    signal: 'SIGINT',
  },
  kv: { prints: /^on\n\{ theme: 'dark' \}\n$/ },
  pubsub: { prints: /^user 42 has changed\n$/ },
  'queues/workers': { prints: /^200\n$/, trigger: addPing, signal: 'SIGTERM' },
  queues: { prints: /^sent to user@example\.com\n$/ },
  'separate-managers': { prints: /^start number 1\n$/, signal: 'SIGTERM' },
}

t.jobs = 2
t.setTimeout(300_000)
const options = { timeout: 60_000, skip: process.platform === 'win32' && 'needs POSIX signals' }

/** Runs Node in a new project that holds the files, and resolves with its standard output. Node must exit with 0. */
async function runNode(t: Test, files: Record<string, string>, args: string[], program?: Program): Promise<string> {
  const cwd = freshDir(t)
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(root, join(cwd, 'node_modules', 'skein'))
  for (const [name, code] of Object.entries(files)) writeFileSync(join(cwd, name), code)
  const env = { NODE_ENV: 'development', NO_COLOR: '1', TMPDIR: cwd, SKEIN_TEST_MONITOR_MS: '500' }
  const child = spawn(process.execPath, args, { cwd, env, timeout: 50_000, killSignal: 'SIGKILL' })
  let stdout = ''
  child.stdout.on('data', (chunk) => {
    stdout += chunk
    if (program?.signal !== undefined && !child.killed && program.prints.test(stdout)) child.kill(program.signal)
  })
  const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'close')])
  t.equal(code, 0, 'it exits with 0', { stdout, stderr })
  return stdout
}

for (const [guide, program] of Object.entries(programs)) {
  t.test(`the first program of ${guide}.md runs and stops`, { ...options }, async (t) => {
    const code = `${blocks(page(`guides/${guide}`), 'js')[0]}${program.trigger ?? ''}`
    t.match(await runNode(t, { 'main.mjs': code }, ['main.mjs'], program), program.prints)
  })
}

for (const guide of ['functions', 'raft-core']) {
  t.test(`the program of ${guide}.md prints the lines that the page shows`, { ...options }, async (t) => {
    const text = page(`guides/${guide}`)
    const stdout = await runNode(t, { 'main.mjs': blocks(text, 'js')[0] ?? '' }, ['main.mjs'])
    t.strictSame(stdout.split('\n').toSorted(), blocks(text, 'text')[0]?.split('\n').toSorted())
  })
}

t.test('the program of the Raft guide reads its write from a follower', { ...options }, async (t) => {
  t.equal(await runNode(t, { 'main.mjs': blocks(read('lib/raft/README.md'), 'js')[0] ?? '' }, ['main.mjs']), 'green\n')
})

t.test('the check of install.md prints what the page shows', { ...options }, async (t) => {
  const install = page('start/install')
  const stdout = await runNode(t, { 'check.mjs': blocks(install, 'js')[0] ?? '' }, ['check.mjs'])
  t.equal(`$ node check.mjs\n${stdout}`, blocks(install, 'console')[0])
})

// test/repo/toolchains/vitest.release.test.ts runs the page's example for Vitest.
t.test('the tests of testing.md pass under node --test', { ...options }, async (t) => {
  const [app = '', ...rest] = blocks(page('guides/testing'), 'js')
  const tests = rest.filter((code) => code.includes("from 'node:test'")).map((code, at) => [`${at}.test.mjs`, code])
  const stdout = await runNode(t, { 'signups.mjs': app, ...Object.fromEntries(tests) }, ['--test', '--test-reporter=tap'])
  t.match(stdout, /^# pass 2$/m)
})

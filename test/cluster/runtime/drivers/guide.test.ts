// Runs the first driver of docs/guides/write-a-driver.md, and the complete one in examples/thread-driver. The contract suite is
// the conformance tests for drivers. A code block's first line names its file.
import '../../../support/short-watch.js'
import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { page, root } from '../../../support/documents.js'

// Inside the package, `skein` resolves by its own name, as it does for a user.
const cwd = mkdtempSync(join(root, 'dist', 'docs-driver-'))
t.teardown(() => rmSync(cwd, { recursive: true, force: true }))
t.setTimeout(120_000)
cpSync(join(root, 'examples/thread-driver'), cwd, { recursive: true })
for (const [, name = '', code = ''] of page('guides/write-a-driver').matchAll(/^```js\n\/\/ (\S+)\n([\s\S]*?)^```$/gm))
  writeFileSync(join(cwd, name), code)

async function outputOf(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, args, { cwd, timeout: 100_000 })).stdout
}

t.test("the guide's first driver runs a service, and stops it", async (t) => {
  t.equal(await outputOf('hello-app.mjs'), 'hello from a thread\n')
})

t.test("the example's driver runs a service with a volume, and passes the contract suite", async (t) => {
  const [app, suite] = await Promise.all([outputOf('app.mjs'), outputOf('--test-reporter=tap', 'thread-driver.test.mjs')])
  t.equal(app, `my notes are in ${join('volumes', 'notes')}\none\n`)
  t.match(suite, /^ok \d+ - thread: does what it declares/m)
  t.notMatch(suite, /not ok/)
})

t.test('the suite fails a driver whose start can still succeed after a stop', async (t) => {
  const [file, delay] = [join(cwd, 'thread-driver.mjs'), 'for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate)']
  writeFileSync(file, readFileSync(file, 'utf8').replace('signal.throwIfAborted()', `$&; ${delay}`))
  const failure = await outputOf('--test-name-pattern=start late', 'thread-driver.test.mjs').catch((error: unknown) => error)
  t.match(failure, { stdout: /start must not succeed after stop/ })
})

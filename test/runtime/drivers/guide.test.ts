// Runs the files of docs/guides/write-a-driver.md.
import '../../support/short-watch.js'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { page, root } from '../../documents.js'

// Inside the package, `skein` resolves by its own name, as it does for a user.
const cwd = mkdtempSync(join(root, 'dist', 'docs-driver-'))
t.teardown(() => rmSync(cwd, { recursive: true, force: true }))
t.setTimeout(120_000)
for (const [, name = '', code = ''] of page('guides/write-a-driver').matchAll(/^```js\n\/\/ (\S+)\n([\s\S]*?)^```$/gm))
  writeFileSync(join(cwd, name), code)

async function outputOf(file: string): Promise<string> {
  return (await promisify(execFile)(process.execPath, [file], { cwd, timeout: 100_000 })).stdout
}

t.test("the guide's driver runs a service with a volume, and passes the contract suite", async (t) => {
  const [app, suite] = await Promise.all([outputOf('app.mjs'), outputOf('thread-driver.test.mjs')])
  t.equal(app, `my notes are in ${join('volumes', 'notes')}\none\n`)
  t.match(suite, /ok \d+ - mounts: a task reads what an earlier task wrote/)
  t.notMatch(suite, /not ok/)
})

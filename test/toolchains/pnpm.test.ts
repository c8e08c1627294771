/**
 * Tests the packed skein package under pnpm, which links packages from a store and runs no install scripts. `installProject`
 * installs it into a copy of test/data/toolchains/pnpm.
 *
 * That project's app runs a "tour" of each part of skein that is loaded from a separate file or package: it runs a queue job,
 * fetches the dashboard's files, and requests a password-protected route through the proxy. It prints two results, for a peer in
 * the main thread and for one in a worker thread.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { expectedTour, installProject, run, slow } from './support.js'

const dir = await installProject(t, 'pnpm')

t.test('an app completes a job and finds all files', slow, async (t) => {
  t.strictSame(JSON.parse(await run(dir, [process.execPath, 'app.mjs'])), [expectedTour, expectedTour])
})

t.test("the manual's form of npx passes flags on to skein", slow, async (t) => {
  await run(dir, ['npx', '--no', 'skein', 'lab', '--out', 'lab.html'])
  t.ok(existsSync(join(dir, 'lab.html')))
})

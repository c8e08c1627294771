/**
 * Tests the packed skein package under pnpm, which links packages from a store and runs no install scripts. `installProject`
 * installs it into a copy of test/data/toolchains/pnpm.
 *
 * That project's app runs a "tour" of each part of skein that is loaded from a separate file or package: it runs a queue job,
 * fetches the dashboard's files, and requests a password-protected route through the proxy. It prints two results, for a peer in
 * the main thread and for one in a worker thread.
 */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { releaseVersion } from '../../../lib/base/version.js'
import { freshDir } from '../../support/cluster.js'
import { blocks, page } from '../../support/documents.js'
import { expectedTour, installProject, run, runDocCommands, slow } from './support.js'

const dir = await installProject(t, 'pnpm')

t.test('an app completes a job and finds all files', slow, async (t) => {
  t.strictSame(JSON.parse(await run(dir, [process.execPath, 'app.mjs'])), [expectedTour, expectedTour])
})

t.test("the manual's form of npx passes flags on to skein", slow, async (t) => {
  await run(dir, ['npx', '--no', 'skein', 'lab', '--out', 'lab.html'])
  t.ok(existsSync(join(dir, 'lab.html')))
})

t.test("pnpm 12 installs skein with the manual's setting, and a bundle finds classic-level with its cure", slow, async (t) => {
  const [tools, app] = [freshDir(t), freshDir(t)]
  await runDocCommands(tools, 'npm install --prefix . pnpm@12 esbuild')
  const settings = ['store', 'cache', 'state'].map((each) => `--config.${each}-dir=${join(tools, each)}`)
  const pnpm = [process.execPath, join(tools, 'node_modules/pnpm/bin/pnpm.mjs'), '--config.update-notifier=false'] as const
  const add = (name: string) => run(app, [...pnpm, 'add', ...settings, name])
  writeFileSync(join(app, 'package.json'), '{ "private": true }')
  writeFileSync(join(app, 'pnpm-workspace.yaml'), blocks(page('guides/build-tools'), 'yaml')[0]!)
  writeFileSync(join(app, 'app.mjs'), "import { createPeer } from 'skein'\nawait (await createPeer({ dir: '.skein' })).stop()")
  await add(join(tools, `skein-${releaseVersion}.tgz`))
  const bundling = /^\$ npx (esbuild .*)$/m.exec(page('reference/tuning'))?.[1]
  await run(app, ['sh', '-c', join(tools, 'node_modules/.bin/') + bundling])
  await t.rejects(run(app, [process.execPath, 'dist.mjs']), /pnpm add classic-level/)
  await add('classic-level')
  await t.resolves(run(app, [process.execPath, 'dist.mjs']))
})

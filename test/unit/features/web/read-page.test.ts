/** Tests the error that an app gets if it bundles skein, which leaves the dashboard's HTML file behind. */
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import t from 'tap'
import { freshDir } from '../../../support/cluster.js'

t.test("in an app's bundle, the missing page is reported with the remedy", async (t) => {
  const outfile = join(freshDir(t), 'app.mjs')
  const entry = fileURLToPath(new URL('../../../../lib/features/web/read-page.js', import.meta.url))
  await build({ entryPoints: [entry], outfile, bundle: true, platform: 'node', format: 'esm' })
  const { readPage } = (await import(pathToFileURL(outfile).href)) as typeof import('../../../../lib/features/web/read-page.js')
  await t.rejects(readPage('dashboard'), { code: 'ERR_SKEIN_INVALID_OPTION', message: /^dashboard: .*--external:skein/ })
})

// Builds the documentation site into site/dist, and serves it. Options: --build (do not serve) --port N --base PATH.
import { execFileSync, execSync } from 'node:child_process'
import { mkdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { collectPages } from './pages.mjs'

const { values } = parseArgs({
  options: { build: { type: 'boolean' }, port: { type: 'string', default: '4173' }, base: { type: 'string', default: '/' } },
})
const site = import.meta.dirname
const [root, pages] = [join(site, '..'), join(site, 'generated')]

// The generator has its own lock file, so that a clone or an install from git does not download it.
const modifiedMs = (path) => statSync(join(site, path), { throwIfNoEntry: false })?.mtimeMs ?? 0
if (modifiedMs('node_modules/.package-lock.json') < modifiedMs('package-lock.json'))
  execSync('npm ci --no-audit --no-fund --no-update-notifier --loglevel=error', { cwd: site, stdio: 'inherit' })

rmSync(pages, { recursive: true, force: true })
collectPages(root, pages)
mkdirSync(join(pages, 'public'))
execFileSync(process.execPath, [join(root, 'dist/npm/cli.js'), 'lab', '--out', join(pages, 'public/raft-lab.html')])

const { build } = await import('vitepress')
await build(site, { base: values.base })

if (!values.build) {
  // VitePress's own server listens on every interface.
  const { default: express } = await import('express')
  const server = express()
    .use(values.base, express.static(join(site, 'dist')))
    .use((_request, response) => response.status(404).sendFile('404.html', { root: join(site, 'dist') }))
    .listen(Number(values.port), '127.0.0.1', (error) => {
      if (error) throw error
      console.log(`The manual is at http://127.0.0.1:${server.address().port}${values.base}`)
    })
}

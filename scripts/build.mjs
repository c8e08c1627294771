// Compiles lib, test, bench and examples into dist/ with tsc, and bundles what is published into dist/npm/.
// --if-stale: does nothing when every source is older than the last build (keeps `npm start` immediate).
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const stamp = join(root, 'dist', '.built')
const projects = ['tsconfig.json', 'tsconfig.pages.json']
const bundlers = ['bundle', 'commonjs', 'es-modules', 'few-chunks', 'pages', 'test-programs'].map((name) => `scripts/${name}.mjs`)
const sources = ['lib', 'test', 'bench', 'examples', ...bundlers, ...projects, 'package.json']

function newest(path) {
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat === undefined) return 0
  if (!stat.isDirectory()) return stat.mtimeMs
  // A directory's own time changes when a file in it is removed or renamed.
  return readdirSync(path).reduce((latest, name) => Math.max(latest, newest(join(path, name))), stat.mtimeMs)
}

const builtAt = statSync(stamp, { throwIfNoEntry: false })?.mtimeMs ?? 0
const fresh = builtAt >= sources.reduce((latest, name) => Math.max(latest, newest(join(root, name))), 0)
if (!(process.argv.includes('--if-stale') && fresh)) {
  const tsc = join(root, 'node_modules', 'typescript-native', 'bin', 'tsc')
  if (!existsSync(tsc)) {
    console.error('build: typescript is not installed; run `npm ci` first')
    process.exit(1)
  }
  const startedAt = new Date()
  for (const project of projects) {
    const { status } = spawnSync(process.execPath, [tsc, '-p', join(root, project)], { stdio: ['ignore', 2, 2] }) // stdout stays free for a benchmark's JSON
    if (status !== 0) process.exit(status ?? 1)
  }
  const { bundle } = await import('./bundle.mjs')
  const { bundleTestPrograms } = await import('./test-programs.mjs')
  await Promise.all([bundle(root), bundleTestPrograms(root)])
  writeFileSync(stamp, '')
  utimesSync(stamp, startedAt, startedAt)
}

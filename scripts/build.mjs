// Compiles lib/ into dist/lib/ and bundles what is published into dist/npm/. Then compiles the tests, benchmarks and examples.
// --package: builds only what is published.
// --if-stale: skips a step whose sources are all older than its last run, which keeps `npm start` immediate.
// --test-deps: first installs the packages of test-deps/.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'

const root = dirname(import.meta.dirname)
const flag = { type: 'boolean' }
const { values: flags } = parseArgs({ options: { package: flag, 'if-stale': flag, 'test-deps': flag } })

const bundlers = ['bundle', 'commonjs', 'es-modules', 'few-chunks', 'pages', 'public-types'].map((name) => `scripts/${name}.mjs`)
const packageSources = ['lib', ...bundlers, 'package.json', 'tsconfig.json', 'tsconfig.lib.json', 'tsconfig.pages.json']
const testSources = [
  ...packageSources,
  'test',
  'bench',
  'examples',
  'site/search.ts',
  'site/sidebar.ts',
  'scripts/test-programs.mjs',
  'tsconfig.tests.json',
]

if (flags['test-deps']) run(join(root, 'scripts', 'test-deps.mjs'))
await step('package', packageSources, buildPackage)
if (!flags.package) await step('tests', testSources, buildTests)

async function buildPackage() {
  compile('tsconfig.lib.json')
  compile('tsconfig.pages.json')
  const { bundle } = await import('./bundle.mjs')
  await bundle(root)
}

async function buildTests() {
  compile('tsconfig.tests.json')
  const { bundleTestPrograms } = await import('./test-programs.mjs')
  await bundleTestPrograms(root)
}

async function step(name, sources, build) {
  const stamp = join(root, 'dist', `.built-${name}`)
  if (flags['if-stale'] && sources.every((path) => newest(join(root, path)) <= newest(stamp))) return
  const startedAt = new Date()
  await build()
  writeFileSync(stamp, '')
  utimesSync(stamp, startedAt, startedAt)
}

function newest(path) {
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat === undefined) return 0
  if (!stat.isDirectory()) return stat.mtimeMs
  // A directory's own time changes when a file in it is removed or renamed.
  return readdirSync(path).reduce((latest, name) => Math.max(latest, newest(join(path, name))), stat.mtimeMs)
}

function compile(project) {
  const tsc = join(root, 'node_modules', 'typescript-native', 'bin', 'tsc')
  if (!existsSync(tsc)) {
    console.error('build: typescript is not installed; run `npm ci` first')
    process.exit(1)
  }
  run(tsc, '-p', join(root, project))
}

/** The output goes to stderr, so that stdout stays free for a benchmark's JSON. */
function run(...args) {
  const { status } = spawnSync(process.execPath, args, { stdio: ['ignore', 2, 2] })
  if (status !== 0) process.exit(status ?? 1)
}

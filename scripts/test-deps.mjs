// Installs the packages that only the slower suites and the benchmarks use, unless they are current.
// With arguments, it then runs one of their tools: `node scripts/test-deps.mjs knip`.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'

const root = dirname(import.meta.dirname)
const dir = join(root, 'test-deps')
const modules = join(dir, 'node_modules')
const libraries = Object.keys(JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8')).dependencies)
const lock = readFileSync(join(dir, 'package-lock.json'), 'utf8')
/** Written last, so an interrupted installation is repeated. */
const installedLock = join(modules, '.installed-lock.json')
// On Windows, npm and the tools are batch files.
const shell = process.platform === 'win32'

if (!isCurrent()) install()

const [tool, ...args] = process.argv.slice(2)
if (tool !== undefined) {
  const env = { ...process.env, PATH: `${join(modules, '.bin')}${delimiter}${process.env.PATH}` }
  const { status, error } = spawnSync(tool, args, { env, shell, stdio: 'inherit' })
  if (error) throw error
  process.exit(status ?? 1)
}

/** An install in the root removes the links, and may prune the packages behind them. */
function isCurrent() {
  const files = [installedLock, ...libraries.map((name) => join(root, 'node_modules', name))]
  return files.every(existsSync) && readFileSync(installedLock, 'utf8') === lock
}

function install() {
  console.error('Installing the packages of test-deps/')
  const flags = ['--include=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--no-update-notifier', '--loglevel=error']
  const { status, error } = spawnSync('npm', ['ci', ...flags], { cwd: dir, shell, stdio: ['ignore', 2, 2] })
  if (status !== 0) {
    const reason = error?.message ?? 'see the error of `npm ci` above'
    console.error(`The packages of test-deps/ could not be installed: ${reason}. Only \`npm test\` runs without them.`)
    process.exit(1)
  }
  for (const name of libraries) link(name)
  writeFileSync(installedLock, lock)
}

/** Tests, examples and the manual's recipes import these packages by name, so each gets a link in the root's node_modules. */
function link(name) {
  const path = join(root, 'node_modules', name)
  rmSync(path, { recursive: true, force: true })
  mkdirSync(dirname(path), { recursive: true })
  symlinkSync(join(modules, name), path, 'junction')
}

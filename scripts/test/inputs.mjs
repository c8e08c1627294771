// Hashes what decides the result of a test: the sources, and the environment in which it runs.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { chosenDockerd } from './engines.mjs'

/** Git pathspecs. The documents count, because tests run their recipes and build the site. The times only order the files. */
const sources = [
  ...['lib', 'test', 'test-deps', 'scripts', 'bench', 'examples', 'monitoring', 'docs', 'contributing', 'site', 'screenshots'],
  ...['package*.json', 'tsconfig*.json', '*.md', ':!scripts/test/record.tsv'],
]
const variableName = /^(SKEIN_.*|TAP_.*|NODE_OPTIONS|NODE_ENV|DOCKER_HOST|SERVERS|CHROMIUM|NAMES_CUTS)$/

/** Includes uncommitted and untracked files. Returns undefined if git cannot list them. */
export function hashSources(root) {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', '--', ...sources]
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: Infinity })
  if (status !== 0 || stdout === '') return undefined
  const hash = createHash('sha256')
  for (const path of stdout.split('\0').sort()) {
    const stat = statSync(join(root, path), { throwIfNoEntry: false })
    if (stat?.isFile()) hash.update(`${path}\0${stat.mode & 0o100} ${stat.size}\0`).update(readFileSync(join(root, path)))
  }
  return hash.digest('hex')
}

/** What a process of tests depends on besides the sources. Takes the options of `runTapFiles`. */
export function environmentOf({ node, flags, variables }) {
  const env = { ...process.env, ...variables }
  const names = Object.keys(env).filter((name) => variableName.test(name))
  return {
    host: [process.platform, process.arch, process.getuid?.()],
    node: versionOf(node),
    engine: versionOf(chosenDockerd(env) ?? 'dockerd'),
    flags,
    variables: names.sort().map((name) => [name, env[name]]),
  }
}

const versions = new Map([[process.execPath, process.version]])

function versionOf(program) {
  if (!versions.has(program)) versions.set(program, spawnSync(program, ['--version'], { encoding: 'utf8' }).stdout?.trim())
  return versions.get(program)
}

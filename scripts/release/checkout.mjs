// The checkout that is released: its files, its git state, and commands that write nowhere else.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { startContained } from '../test/contained.mjs'

export const root = join(import.meta.dirname, '..', '..')
/** Git ignores it. Its name is short, because the paths of Unix sockets below it may have only about 100 bytes. */
export const workDir = join(root, '.releases', 'work')
export const testedTarball = (version) => join(root, '.releases', 'tested', `skein-${version}.tgz`)

/** Git keeps the user's settings. Without optional locks, `git status` does not rewrite the index. */
const gitEnv = { ...process.env, GIT_OPTIONAL_LOCKS: '0' }

export const git = (...args) => execFileSync('git', args, { cwd: root, env: gitEnv, encoding: 'utf8', stdio: 'pipe' }).trimEnd()
export const read = (path) => readFileSync(join(root, path), 'utf8')
export const changedFiles = () => git('status', '--porcelain', '--untracked-files=normal')

/** Fails if the file lacks the pattern, so that a renamed constant cannot leave an old version behind. */
export function replaceIn(path, pattern, replacement) {
  const text = read(path)
  if (text.search(pattern) === -1) throw new Error(`${path} has no text like ${pattern}`)
  writeFileSync(join(root, path), text.replace(pattern, replacement))
}

/** From now on, this process and its children keep their home, caches, logs and temporary files in an empty `workDir`. */
export function confineToCheckout() {
  rmSync(workDir, { recursive: true, force: true })
  const home = join(workDir, 'home')
  mkdirSync(home, { recursive: true })
  // npm still reads the user's settings, such as the registry.
  process.env.npm_config_userconfig ??= process.env.NPM_CONFIG_USERCONFIG ?? join(homedir(), '.npmrc')
  for (const name of Object.keys(process.env))
    if (/^(XDG_|SKEIN_|NODE_(PATH|COMPILE_CACHE|V8_COVERAGE)$|npm_config_(cache|logs_dir|local_prefix)$)/i.test(name))
      delete process.env[name]
  Object.assign(process.env, {
    HOME: home,
    TMPDIR: workDir,
    npm_config_cache: join(home, 'npm'),
    npm_config_logs_dir: join(home, 'npm-logs'),
    npm_config_update_notifier: 'false',
    // A peer uses the Docker engine if it finds one.
    DOCKER_HOST: `unix://${join(workDir, 'no-docker')}`,
  })
}

/** Resolves to the command's output when it has exited, and none of its processes is left. */
export async function run([command, ...args], { cwd = root, env = process.env, timeoutMs = 900_000 } = {}) {
  process.chdir(cwd)
  const { child, ended, killGroup } = startContained(command, args, { env })
  process.chdir(root)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  const timer = setTimeout(() => {
    output += `\nIt was killed after ${timeoutMs / 1_000} s.`
    killGroup()
  }, timeoutMs)
  const { end } = await ended
  clearTimeout(timer)
  if (end !== 0) throw new Error(`\`${[command, ...args].join(' ')}\` exited with ${end}:\n${output.slice(-4_000).trim()}`)
  return output
}

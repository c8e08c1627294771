/** A copy of the built package, which a test can replace as an upgrade does. */

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../..', import.meta.url))

/** Replaces whatever is installed in `dir`. Returns the path of the CLI's entry point. */
export function install(dir: string): string {
  rmSync(dir, { recursive: true, force: true })
  mkdirSync(dir)
  cpSync(join(root, 'package.json'), join(dir, 'package.json'))
  cpSync(join(root, 'dist/npm'), join(dir, 'dist/npm'), { recursive: true, filter: (path) => !/\.map$|\/types$/.test(path) })
  symlinkSync(realpathSync(join(root, 'node_modules')), join(dir, 'node_modules'))
  return join(dir, 'dist/npm/cli.js')
}

/** Does what `npm install` does, without a registry: the lock file tells which packages users get. */
export function installPacked(project: string): void {
  const flags = ['--silent', '--ignore-scripts', '--offline', '--no-update-notifier', '--pack-destination', project]
  const archive =
    execFileSync('npm', ['pack', ...flags], { cwd: root, encoding: 'utf8' })
      .trim()
      .split('\n')
      .at(-1) ?? ''
  const own = join(project, 'node_modules', 'skein')
  mkdirSync(own, { recursive: true })
  execFileSync('tar', ['xzf', join(project, archive), '-C', own, '--strip-components=1'])
  const lock = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  for (const [path, { dev }] of Object.entries<{ readonly dev?: boolean }>(lock.packages))
    if (path !== '' && !dev && existsSync(join(root, path)))
      cpSync(join(root, path), join(project, path), { recursive: true, dereference: true })
}

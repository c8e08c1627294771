/** A copy of the built package, which a test can replace as an upgrade does. */
import { cpSync, mkdirSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../..', import.meta.url))

/** Replaces whatever is installed in `dir`. Returns the path of the command line. */
export function install(dir: string): string {
  rmSync(dir, { recursive: true, force: true })
  mkdirSync(dir)
  cpSync(join(root, 'package.json'), join(dir, 'package.json'))
  cpSync(join(root, 'dist/npm'), join(dir, 'dist/npm'), { recursive: true, filter: (path) => !/\.map$|\/types$/.test(path) })
  symlinkSync(realpathSync(join(root, 'node_modules')), join(dir, 'node_modules'))
  return join(dir, 'dist/npm/cli.js')
}

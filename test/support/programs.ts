/**
 * Tells whether the host has the programs that a test runs. `npm test` needs only Node, so such a test skips with the reason.
 * CI has all of them, and its `--may-skip` fails these skips.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

// Otherwise macOS's tar adds an entry `._NAME` for each file with extended attributes. On many Macs, every new file has one.
process.env.COPYFILE_DISABLE = '1'

/** The options of a test that runs these programs. */
export function needsPrograms(...names: readonly string[]): { readonly skip: string | false } {
  const missing = names.filter((name) => !isOnPath(name))
  return { skip: missing.length > 0 && `needs ${missing.join(' and ')} on the PATH` }
}

/** The options of a test that relies on the flags or the output of GNU's version of a program. */
export function needsGnu(name: string): { readonly skip: string | false } {
  const { stdout } = spawnSync(name, ['--version'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] })
  return { skip: !stdout?.includes('(GNU ') && `needs GNU ${name} on the PATH` }
}

function isOnPath(name: string): boolean {
  const file = process.platform === 'win32' ? `${name}.exe` : name
  return (process.env.PATH ?? '').split(delimiter).some((dir) => existsSync(join(dir, file)))
}

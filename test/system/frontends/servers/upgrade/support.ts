/**
 * Helpers for testing `skein server upgrade`, which installs the build from the operator's machine (the "laptop") on the servers.
 */
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type EarlierRelease, installRelease } from '../../../../support/earlier-releases.js'
import { cliMain } from '../../../../support/engine-cli.js'
import type { Servers } from '../../../../support/servers.js'

/** Replaces the laptop's skein with an earlier release. */
export function useRelease({ home }: Servers, release: EarlierRelease): void {
  const dir = join(home, 'skein')
  rmSync(dir, { recursive: true })
  installRelease(release, dir)
}

/** Patches the laptop's skein so that it counts as a different build. `skein up` then runs `code` first. */
export function useBuild({ home }: Servers, code: string): void {
  const text = readFileSync(cliMain, 'utf8').replace('\n', `\nif (process.argv[2] === 'up') {\n${code}\n}\n`)
  writeFileSync(join(home, 'skein/dist/npm/cli.js'), text)
}

/** Starts an upgrade, and kills it with its ssh once its output matches and `meanwhile` has run. Returns its output. */
export async function killUpgradeAt(
  servers: Servers,
  pattern: RegExp,
  meanwhile?: (output: string) => Promise<unknown>,
): Promise<string> {
  const child = servers.start(['skein', 'server', 'upgrade', '--yes'])
  const ended = once(child, 'close')
  let output = ''
  child.stderr.on('data', (text) => (output += text))
  const isPrinted = new Promise<void>((resolve) => child.stderr.on('data', () => pattern.test(output) && resolve()))
  child.stdout.resume()
  await Promise.race([isPrinted, ended])
  if (!pattern.test(output)) throw new Error(`the upgrade has ended without saying ${pattern}:\n${output}`)
  try {
    await meanwhile?.(output)
  } finally {
    if (child.exitCode === null && child.pid !== undefined) process.kill(-child.pid, 'SIGKILL')
    await ended
  }
  return output
}

/** A shell script that waits until the server's `current` symlink points to a different version than `previous`. */
export const untilSwitched =
  'cd /opt/skein; until [ -L previous ] && [ "$(readlink previous)" != "$(readlink current)" ]; do sleep 0.05; done'

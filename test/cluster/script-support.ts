/**
 * The fixture for tests that use the CLI as a shell script would. Importing it starts one real peer, against which the helpers
 * run commands.
 */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { systemClock, systemRandom } from '../../lib/base/system.js'
import { connect, processDriver } from '../../lib/index.js'
import { fakeDeps, run } from '../support/cli/fake-deps.js'
import { freshDir, startPeer } from '../support/cluster.js'
import { freePort } from '../support/ports.js'

t.setTimeout(300_000)
const dir = freshDir(t)
export const files = freshDir(t)
export const httpPort = await freePort()
export const peer = await startPeer(t, { dir, httpPort, drivers: [processDriver()] })
export const { services } = peer
const main = fileURLToPath(new URL('../../npm/cli.js', import.meta.url))

/** `commandLine` is split at spaces, and `more` are passed as they are. */
export function skein(commandLine: string, ...more: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [main, '--dir', dir, ...commandLine.split(' '), ...more],
      { cwd: files },
      (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }),
    )
  })
}

/** Runs the command line at the end of a shell's pipe. */
export function piped(input: string, commandLine: string): Promise<{ stdout: string; stderr: string }> {
  return promisify(execFile)('sh', [
    '-c',
    'echo "$0" | "$@"',
    input,
    process.execPath,
    main,
    '--dir',
    dir,
    ...commandLine.split(' '),
  ])
}

/**
 * Runs a command with `--format json`, and returns its output with the exit code. It runs in this process, over a real
 * connection, to avoid starting Node.
 */
export async function json(commandLine: string, ...more: string[]) {
  const deps = fakeDeps({ cwd: files, env: { SKEIN_DIR: dir }, clock: systemClock, random: systemRandom, connect })
  const code = await run(deps, `--format json ${commandLine}`, ...more)
  return { code, ...JSON.parse(deps.out()) }
}

export const deploy = { update_config: { monitor: '100ms' }, restart_policy: { condition: 'none' } }
export const good = { command: 'sleep 1000', deploy }
export const broken = { command: 'no-such-program', deploy }

export function stack(subcommand: string, name: string, definitions: object) {
  writeFileSync(join(files, `${name}.yaml`), JSON.stringify({ services: definitions }))
  return json(`stack ${subcommand} -c ${name}.yaml ${name}`)
}

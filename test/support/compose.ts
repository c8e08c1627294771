/**
 * Helpers for tests that use the real Docker Compose. They provide a shell in which Compose and `skein` talk to one Docker engine
 * and one peer, inside the tests' network sandbox (the lab).
 */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { cliMain } from './engine-cli.js'
import { outcomeOf } from './servers.js'

export const composeDir = process.env.SKEIN_TEST_COMPOSE ?? '/usr/local/lib/skein-test-compose'

/** The reason to skip a test, or undefined. */
export function composeBlocker(): string | undefined {
  return existsSync(join(composeDir, 'wordpress.tar')) ? undefined : `run scripts/unpack-compose.sh ${composeDir}`
}

/** `attempt` and `run` both execute a shell command line. Only `run` rejects if it fails. */
export function shellOf(socket: string, peerDir: string) {
  const env = {
    PATH: `${composeDir}/bin:${process.env.PATH}`,
    HOME: '/run/lab',
    DOCKER_HOST: `unix://${socket}`,
    SKEIN_DIR: peerDir,
  }
  const attempt = async (cwd: string, line: string) => {
    const script = `skein() { '${process.execPath}' '${cliMain}' "$@"; }\n${line}`
    const outcome = await outcomeOf(spawn('sh', ['-c', script], { cwd, env }))
    return { ...outcome, text: outcome.stderr + outcome.stdout }
  }
  const run = async (cwd: string, line: string) => {
    const outcome = await attempt(cwd, line)
    if (outcome.code !== 0) throw new Error(`${line} has exited with ${outcome.code}:\n${outcome.text}`)
    return outcome
  }
  return { attempt, run }
}

/** The real Docker Compose, and a shell in which it and `skein` talk to one engine and one peer of the lab. */
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { cliMain } from './engine-cli.js'
import { outcomeOf } from './servers.js'

export const composeDir = process.env.SKEIN_TEST_COMPOSE ?? '/usr/local/lib/skein-test-compose'

export function composeBlocker(): string | undefined {
  return existsSync(join(composeDir, 'wordpress.tar')) ? undefined : `run scripts/unpack-compose.sh ${composeDir}`
}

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

/** Finds Docker Compose: in the variable COMPOSE, in the directory where the tests' tools are unpacked, or on the PATH. */
import { spawnSync } from 'node:child_process'
import { composeDir } from './compose.js'

const candidates = [process.env.COMPOSE, `${composeDir}/bin/docker-compose`, 'docker-compose']

/** The program of Docker Compose, for tests that compare skein with it. It is undefined if this machine has none that starts. */
export const realCompose: string | undefined = candidates.find(
  (program) => program && spawnSync(program, ['version']).status === 0,
)

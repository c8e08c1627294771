import { spawnSync } from 'node:child_process'

const candidates = [process.env.COMPOSE, '/usr/local/lib/skein-test-docker-compose/bin/docker-compose', 'docker-compose']

/** The program of Docker Compose, for tests that compare skein with it. It is undefined if this machine has none that starts. */
export const realCompose: string | undefined = candidates.find(
  (program) => program && spawnSync(program, ['version']).status === 0,
)

/**
 * The fixture for the tests of container reuse, in which Compose mode starts a service's existing container again. Importing it
 * starts one Docker engine for the test file, in a sandbox (the lab).
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { shellOf } from '../../../../support/compose.js'
import { enterLab, eventually } from '../../../../support/engine.js'

export const lab = await enterLab()
export const timeout = 1_800_000
t.setTimeout(timeout)
export const engine = await lab.startEngine()
await engine.importBusybox()
const shell = shellOf(engine.socket, `${engine.dir}/h1`)

/** Service settings that shorten the monitoring of an update and the restart delay. */
export const quick = { deploy: { update_config: { monitor: '100ms' }, restart_policy: { condition: 'any', delay: '100ms' } } }

/** A service that counts its starts in a file inside its container. After a crash, its stale /pid keeps it from starting. */
export const withPidFile = {
  ...quick,
  image: 'busybox',
  command: ['sh', '-c', "mkdir /pid || exit 3; trap 'rmdir /pid; exit' TERM; echo >>/starts; wc -l </starts; sleep 9999 & wait"],
}

/**
 * Creates a Compose project. `run` rejects if its shell line fails, and `attempt` does not. `key` is a service's name in the
 * file.
 */
export function projectOf(name: string, services: object, more = {}) {
  const dir = lab.dir()
  const write = (now: object) =>
    writeFileSync(join(dir, 'compose.yaml'), JSON.stringify({ name, 'x-skein-mode': 'compose', services: now, ...more }))
  write(services)
  const attempt = (line: string) => shell.attempt(dir, `exec </dev/null; ${line}`)
  const run = (line: string) => shell.run(dir, `exec </dev/null; set -e; ${line}`)
  const containers = (key: string) =>
    engine.docker.listContainers({ all: true, filters: { label: [`skein.service.name=${name}_${key}`] } })
  const running = (key: string) =>
    eventually(`${key} runs`, async () => (await containers(key)).find(({ State }) => State === 'running')?.Id)
  const inside = async (key: string, line: string) => attempt(`docker exec ${await running(key)} ${line}`)
  const crash = async (key: string) => run(`docker kill ${await running(key)}`)
  return { write, attempt, run, containers, running, inside, crash }
}

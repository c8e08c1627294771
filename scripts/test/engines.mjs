// Finds the Docker engines of the container tests. An engine is a directory that holds a `dockerd`.
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'

/** Where `.ci/run` unpacks the newest engine. test/support/engine.ts looks there too. */
const unpacked = '/usr/local/lib/skein-test-engine'

/** The `dockerd` that a test with these environment variables starts, or undefined if it falls back to the installed one. */
export function chosenDockerd(env) {
  return env.SKEIN_TEST_DOCKERD ?? (existsSync(join(unpacked, 'versions')) ? join(unpacked, 'dockerd') : undefined)
}

/** The engine on the PATH, if there is one. */
export function installedEngine() {
  return process.env.PATH?.split(delimiter).find((dir) => existsSync(join(dir, 'dockerd')))
}

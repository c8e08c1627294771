/**
 * The `skein` command line. It turns arguments into calls of the public API, and prints the responses as tables or JSON.
 *
 * Only `main.ts` and the demo's `peer-process.ts` exit the process. Modules that are slow to load (networking, storage, YAML) are
 * imported by the command that needs them, so that `--help` is fast.
 *
 * May import: all lower layers, docker-api, kubernetes, servers. Must never know: how a method is carried out; what lies in a data directory but `control.json`.
 * @module
 */

export type { CliDeps, DemoFlags, PeerHandle } from './deps.js'
export { exitCodes } from './exit-codes.js'
export { runCli } from './run.js'

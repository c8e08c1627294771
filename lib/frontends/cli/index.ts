/**
 * cli: argv becomes calls of the public API, answers become tables or JSON.
 *
 * May import: all lower layers, docker-api, kubernetes, servers. Must never know: how a method is carried out; what lies in a data directory but `control.json`.
 * Only `main.ts` and the demo's `peer-process.ts` exit the process. What is heavy (links, disk, YAML) is imported by the command that needs it, so that `--help` is quick.
 * @module
 */

export type { CliDeps, DemoFlags, PeerHandle } from './deps.js'
export { exitCodes } from './exit-codes.js'
export { runCli } from './run.js'

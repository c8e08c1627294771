/**
 * docker-api: serves Docker's Engine API for a cluster, as a translation onto the public client. See docs/guides/docker-clients.md.
 * Preview: see docs/reference/stability.md.
 *
 * May import: base, model, contract, compose, drivers (only types). Must never know: peers, managers, engines, the command line.
 * @module
 */
export type { DockerApiTls } from './http/listen.js'
export { type DockerApi, type DockerApiOptions, serveDockerApi } from './serve.js'

/**
 * Serves Docker's Engine API for a skein cluster, so that the `docker` CLI and other Docker tools can be used with it. Each
 * request is translated into calls of skein's public client. See docs/guides/docker-clients.md.
 * Preview: see docs/reference/stability.md.
 *
 * May import: base, model, contract, compose, drivers (only types). Must never know: peers, managers, engines, the command line.
 * @module
 */

export { type DockerApiOptions, serveDockerApi } from './serve.js'

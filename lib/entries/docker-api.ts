/**
 * `skein/docker-api`: serves Docker's Engine API for a cluster, so that the `docker` CLI and other Docker tools can use it. It
 * is a preview; see docs/reference/stability.md.
 * @module
 */

export type { DockerApiTls } from '../frontends/docker-api/http/listen.js'
export { type DockerApi, type DockerApiOptions, serveDockerApi } from '../frontends/docker-api/serve.js'

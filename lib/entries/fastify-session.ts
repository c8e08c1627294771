/**
 * `skein/fastify-session`: keeps the sessions of `@fastify/session` in the cluster.
 * @module
 */

export { sessionStore } from '../frontends/adapters/fastify-session.js'
export type { SessionStoreOptions } from '../frontends/adapters/session-options.js'

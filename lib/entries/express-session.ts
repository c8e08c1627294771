/**
 * `skein/express-session`: keeps the sessions of express-session in the cluster.
 * @module
 */

export { sessionStore } from '../frontends/adapters/express-session.js'
export type { SessionStoreOptions } from '../frontends/adapters/session-options.js'

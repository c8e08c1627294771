/**
 * `skein/express-rate-limit`: counts the requests of express-rate-limit in the cluster.
 * @module
 */

export { type RateLimitStoreOptions, rateLimitStore } from '../frontends/adapters/express-rate-limit.js'

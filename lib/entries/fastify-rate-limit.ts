/**
 * `skein/fastify-rate-limit`: counts the requests of `@fastify/rate-limit` in the cluster.
 * @module
 */

export {
  type FastifyRateLimitStore,
  type FastifyRateLimitStoreOptions,
  type RateLimitOperation,
  rateLimitStore,
} from '../frontends/adapters/fastify-rate-limit.js'

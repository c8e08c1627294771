/**
 * adapters: plug-ins for socket.io, express-session, express-rate-limit and their Fastify counterparts. They use the cluster's key-value
 * store and pub/sub topics, so that the instances of an app can share state without a separate server. Each adapter has its own
 * file in lib/entries/, so this file exports nothing.
 *
 * May import: base, model, contract. Must never know: anything of a cluster beyond its public client.
 * @module
 */
export {}

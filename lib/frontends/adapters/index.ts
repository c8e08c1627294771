/**
 * adapters: lets socket.io, session middleware and rate limiters keep their state in the cluster. Each adapter is an entry of
 * the package, so this file exports nothing.
 *
 * May import: base, model, contract. Must never know: anything of a cluster beyond its public client.
 * @module
 */
export {}

/**
 * dispatcher: the manager's end of a worker's session.
 *
 * May import: base, model, store, contract, overlay/transport. Must never know: how tasks run.
 * Source: Docker Swarm's dispatcher.
 * @module
 */
export { isInCatalog } from './catalog-source.js'
export { Dispatcher } from './dispatcher.js'
export type { MemberLiveness } from './node-liveness.js'
export type { MembershipView } from './node-watch.js'
export { freshLoad } from './observed-rows.js'
export type { DispatcherDeps } from './term.js'

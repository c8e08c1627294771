/**
 * The dispatcher is the leader's end of each worker's session, modelled on Docker Swarm's dispatcher. It registers nodes, sends
 * them their task assignments, and records the task states that they report. It also watches their heartbeats, and marks
 * unresponsive nodes as degraded or down.
 *
 * May import: base, model, store, contract, overlay/transport. Must never know: how tasks run.
 * @module
 */
export { isInCatalog } from './catalog-source.js'
export { Dispatcher } from './dispatcher.js'
export type { MemberLiveness } from './node-liveness.js'
export type { MembershipView } from './node-watch.js'
export { freshLoad } from './observed-rows.js'
export type { DispatcherDeps } from './term.js'

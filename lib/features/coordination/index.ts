/**
 * coordination: what the processes of one app do together, such as locks, singletons and schedules.
 *
 * May import: base, model, contract. Must never know: Raft, the tables, links.
 * @module
 */
export { Coordinator } from './coordinator.js'

/**
 * coordination: what the processes of one app do together, such as locks, singletons and schedules.
 * @module
 */
export { Coordinator } from './coordinator.js'

/**
 * Drivers run a node's tasks: as Docker containers, as child processes, or as functions inside the peer. All implement
 * `RuntimeDriver`. The node's agent decides when a task starts and stops, and a driver only carries that out.
 *
 * May import: base, storage, wire, model, files. Must never know: the cluster, sessions, why a task exists.
 * @module
 */

export type { DriverAbility } from '../../model/nodes/driver-abilities.js'
export type { ExecOptions } from '../../model/tasks/task-io.js'
export { dockerDriver } from './docker/create-driver.js'
export type { KeptLog, RuntimeDriver, Unit, UnitEnd, UnitUsage } from './driver.js'
export { type InlineContext, type InlineFunction, inlineDriver } from './inline/inline-driver.js'
export { processDriver } from './process/process-driver.js'
export { DriverRegistry } from './registry.js'

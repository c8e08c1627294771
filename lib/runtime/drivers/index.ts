/**
 * drivers: what runs a task. A driver only runs; the agent decides.
 *
 * May import: base, model, files. Must never know: the cluster, sessions, why a task exists.
 * @module
 */
export type { DriverAbility } from '../../model/nodes/driver-abilities.js'
export type { ExecOptions, LogOptions, TerminalSize, UnitLogLine, UnitStats } from '../../model/tasks/task-io.js'
export { dockerDriver } from './docker/docker-driver.js'
export type { DockerDriverOptions } from './docker/options.js'
export type { Assigned, DriverDescription, DriverHost, KeptLog, RuntimeDriver, Unit, UnitEnd, UnitUsage } from './driver.js'
export { type InlineContext, type InlineDriverOptions, type InlineFunction, inlineDriver } from './inline/inline-driver.js'
export { type ProcessDriverOptions, processDriver } from './process/process-driver.js'
export { DriverRegistry } from './registry.js'

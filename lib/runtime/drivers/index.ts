/**
 * Drivers run a node's tasks: as Docker containers, as child processes, or as functions inside the peer. All implement
 * `RuntimeDriver`. The node's agent decides when a task starts and stops, and a driver only carries that out.
 *
 * May import: base, storage, wire, model, files. Must never know: the cluster, sessions, why a task exists.
 * @module
 */

export type { ImageFacts } from '../../model/data/blob.js'
export type { FilesReport } from '../../model/data/files.js'
export type { PayloadRef } from '../../model/data/payload.js'
export type { Abilities, DriverAbility } from '../../model/nodes/driver-abilities.js'
export type { GenericNeeds } from '../../model/nodes/generic.js'
export type { DriverStatus } from '../../model/nodes/node.js'
export type { ResolvedMode, ResolvedSchedule } from '../../model/spec/mode.js'
export type { ResolvedServiceSpec, ResolvedTask } from '../../model/spec/service.js'
export type { ExecOptions, LogOptions, TerminalSize, UnitLogLine, UnitStats } from '../../model/tasks/task-io.js'
export type { ResolvedRoute } from '../../model/traffic/http-route.js'
export type { NetworkRef } from '../../model/traffic/network.js'
export type { TaskPort } from '../../model/traffic/port.js'
export type { Subnet } from '../../model/traffic/subnet.js'
export type { ContainerNames, NamedContainer, NetworkBridge } from './container-names.js'
export { dockerDriver } from './docker/create-driver.js'
export type { DockerDriverOptions } from './docker/options.js'
export type { Assigned, DriverDescription, DriverHost, KeptLog, RuntimeDriver, Unit, UnitEnd, UnitUsage } from './driver.js'
export { type InlineContext, type InlineDriverOptions, type InlineFunction, inlineDriver } from './inline/inline-driver.js'
export { type ProcessDriverOptions, processDriver } from './process/process-driver.js'
export { DriverRegistry } from './registry.js'
export type { TaskBlobs } from './task-blobs.js'

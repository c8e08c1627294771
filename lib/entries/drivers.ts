/**
 * `skein/drivers`: the drivers that run tasks as Docker containers, child processes or functions, and the interface
 * `RuntimeDriver` for writing your own.
 * @module
 */

export type { ImageFacts } from '../model/data/blob.js'
export type { FilesReport } from '../model/data/files.js'
export type { PayloadRef } from '../model/data/payload.js'
export type { Abilities, DriverAbility } from '../model/nodes/driver-abilities.js'
export type { GenericNeeds } from '../model/nodes/generic.js'
export type { DriverStatus } from '../model/nodes/node.js'
export type { ResolvedMode, ResolvedSchedule } from '../model/spec/mode.js'
export type { ResolvedServiceSpec, ResolvedTask } from '../model/spec/service.js'
export type { ExecOptions, LogOptions, TerminalSize, UnitLogLine, UnitStats } from '../model/tasks/task-io.js'
export type { ResolvedRoute } from '../model/traffic/http-route.js'
export type { NetworkRef } from '../model/traffic/network.js'
export type { TaskPort } from '../model/traffic/port.js'
export type { Subnet } from '../model/traffic/subnet.js'
export type { ContainerNames, NamedContainer, NetworkBridge } from '../runtime/drivers/container-names.js'
export { dockerDriver } from '../runtime/drivers/docker/create-driver.js'
export type { DockerDriverOptions } from '../runtime/drivers/docker/options.js'
export type {
  Assigned,
  DriverDescription,
  DriverHost,
  KeptLog,
  RuntimeDriver,
  Unit,
  UnitEnd,
  UnitUsage,
} from '../runtime/drivers/driver.js'
export type { EngineStore } from '../runtime/drivers/engine-store.js'
export {
  type InlineContext,
  type InlineDriverOptions,
  type InlineFunction,
  inlineDriver,
} from '../runtime/drivers/inline/inline-driver.js'
export type { MinimalDriver, MinimalUnit } from '../runtime/drivers/minimal-driver.js'
export { type ProcessDriverOptions, processDriver } from '../runtime/drivers/process/process-driver.js'
export { DriverRegistry } from '../runtime/drivers/registry.js'
export type { TaskBlobs } from '../runtime/drivers/task-blobs.js'

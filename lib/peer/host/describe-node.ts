import { messageOf } from '../../base/errors.js'
import { tryCallback } from '../../base/user-code.js'
import { ownSoftware } from '../../model/level.js'
import type { GenericIds } from '../../model/nodes/generic.js'
import type { DriverStatus, NodeDescription } from '../../model/nodes/node.js'
import { callDriver, type DriverCaller } from '../../runtime/agent/driver-calls.js'
import { declarationsOf } from '../../runtime/drivers/declaration.js'
import type { DriverDescription } from '../../runtime/drivers/driver.js'
import type { MinimalDriver } from '../../runtime/drivers/minimal-driver.js'
import { thisHost } from './system-info.js'

/**
 * Describes this process and its host for the node record.
 * @param generic The ids of the node's generic resources, by kind.
 * @param probeErrors The errors from probing the drivers, by driver name.
 */
export async function describeNode(
  drivers: readonly MinimalDriver[],
  generic: GenericIds | undefined,
  probeErrors: ReadonlyMap<string, string>,
  caller: DriverCaller,
): Promise<NodeDescription> {
  const { hostname, os, arch, pid, ...own } = thisHost()
  // The tasks of a remote driver use none of this host's processors and memory.
  const remote = drivers.find(({ abilities }) => abilities?.includes('remote'))
  const describe = async () => checkCapacity((await remote?.describe?.()) ?? own)
  const { cpus, memoryBytes } = await (remote === undefined ? own : callDriver(remote, 'describe', describe, caller))
  const resources = { cpuNanos: Math.round(cpus * 1e9), memoryBytes }
  const statuses = drivers.flatMap((driver) => {
    const status = driver.attach && tryCallback(`driver ${driver.name}: status`, () => driver.status?.())
    const warning = [probeErrors.get(driver.name), status?.warning].filter(Boolean).join('; ')
    return status || warning ? [[driver.name, truncateStatus({ ...status, warning })] as const] : []
  })
  const driverAbilities = declarationsOf(drivers)
  const counts = Object.entries(generic ?? {}).map(([kind, ids]) => [kind, ids.length] as const)
  return {
    hostname,
    os,
    arch,
    pid,
    resources,
    ...(counts.length > 0 && { generic: Object.fromEntries(counts) }),
    drivers: drivers.map(({ name }) => name),
    software: ownSoftware,
    ...(statuses.length > 0 && { driverStatus: Object.fromEntries(statuses) }),
    ...(Object.keys(driverAbilities).length > 0 && { driverAbilities }),
  }
}

function checkCapacity(capacity: DriverDescription): DriverDescription {
  if (capacity.cpus >= 0 && Number.isSafeInteger(capacity.memoryBytes)) return capacity
  throw new TypeError('describe: expected { cpus, memoryBytes } with a whole number of bytes')
}

/** Truncates the status texts, because managers reject a node's whole registration if one is too long. */
function truncateStatus({ runtime, trouble, warning, namesObstacle, allowsPrivileged, setAside }: DriverStatus): DriverStatus {
  const line = (text: string): string => messageOf(text).replaceAll('\0', ' ').slice(0, 255)
  return {
    ...(runtime && { runtime: line(runtime) }),
    ...(trouble && { trouble: line(trouble) }),
    ...(warning && { warning: line(warning) }),
    ...(namesObstacle && { namesObstacle: line(namesObstacle) }),
    ...(setAside && { setAside }),
    ...(allowsPrivileged !== undefined && { allowsPrivileged: Boolean(allowsPrivileged) }),
  }
}

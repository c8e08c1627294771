import { ownSoftware } from '../../model/level.js'
import type { NodeDescription } from '../../model/node.js'
import { thisMachine } from './system-world.js'

/** Describes this process and its machine for the node record. */
export function describeNode(drivers: readonly string[]): NodeDescription {
  const { hostname, os, arch, pid, cpus, memoryBytes } = thisMachine()
  const resources = { cpuNanos: Math.round(cpus * 1e9), memoryBytes }
  return { hostname, os, arch, pid, resources, drivers, software: ownSoftware }
}

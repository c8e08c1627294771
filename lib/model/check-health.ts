/** Validates a task's health check. */

import { abilitiesOf, driverOf, isContainer } from './driver-abilities.js'
import type { HealthCheck } from './health.js'
import type { Port } from './port.js'
import type { ServiceSpec } from './service.js'
import { invalid } from './validate.js'

const probeKinds = ['command', 'http', 'tcp', 'disabled'] as const

/**
 * Refuses a check that no node could carry out. Defaults stay open, because the image's own check may supply them.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function checkHealth({ task }: ServiceSpec, ports: readonly Port[]): void {
  const { health } = task
  if (health === undefined) return
  const kinds = probeKinds.filter((kind) => health[kind])
  if (kinds.length > 1 || (kinds.length === 0 && !isContainer(task))) {
    throw invalid('task.health', `expected one of command, http and tcp, got ${kinds.join(' and ') || 'none'}`, undefined)
  }
  if (health.command !== undefined && !health.command[0]?.trim()) {
    throw invalid('task.health.command', 'expected a program and its arguments, like ["node", "check.js"]', undefined)
  }
  if (health.command !== undefined && !abilitiesOf(driverOf(task)).exec) {
    throw invalid('task.health.command', `the ${driverOf(task)} driver runs no commands; use http or tcp`, undefined)
  }
  checkPort(health, ports)
}

function checkPort({ http, tcp }: HealthCheck, ports: readonly Port[]): void {
  const probe = http ?? tcp
  if (probe === undefined || typeof probe.port === 'number') return
  const path = `task.health.${http ? 'http' : 'tcp'}.port`
  const usable = ports.filter(({ protocol }) => protocol !== 'udp')
  if (probe.port === undefined) {
    if (usable.length === 0) throw invalid(path, 'is missing; give a port number, or add a TCP port to ports', undefined)
    return
  }
  const names = usable.flatMap(({ name }) => name ?? [])
  if (names.includes(probe.port)) return
  const words = `expected a number or the name of a TCP port in ports (${names.join(', ') || 'none has a name'})`
  throw invalid(path, `${words}, got ${JSON.stringify(probe.port)}`, probe.port)
}

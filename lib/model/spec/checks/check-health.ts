/** Validates a task's health check and ready check. */

import { abilitiesOf, driverOf, isContainer } from '../../nodes/driver-abilities.js'
import { hasRollouts } from '../../tasks/rollout-policy.js'
import type { Port } from '../../traffic/port.js'
import { invalidSpecError } from '../../validate.js'
import type { HealthCheck } from '../health.js'
import type { ServiceSpec } from '../service.js'

const probeKinds = ['command', 'http', 'tcp', 'disabled'] as const

/**
 * Rejects a check that no node could carry out. Defaults are not filled in here, because the image's own check may supply them.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function checkHealth(spec: ServiceSpec, ports: readonly Port[]): void {
  const { health, ready } = spec.task
  if (health !== undefined) checkProbe(spec, 'task.health', health, ports)
  if (ready === undefined) return
  if (!hasRollouts(spec))
    throw invalidSpecError(
      'task.ready',
      'a job runs to completion and waits for no traffic; leave the ready check out',
      undefined,
    )
  checkProbe(spec, 'task.ready', ready, ports)
}

function checkProbe({ task }: ServiceSpec, at: 'task.health' | 'task.ready', check: HealthCheck, ports: readonly Port[]): void {
  const kinds = probeKinds.filter((kind) => check[kind])
  const mayUseImage = at === 'task.health' && isContainer(task)
  if (kinds.length > 1 || (kinds.length === 0 && !mayUseImage)) {
    throw invalidSpecError(at, `expected one of command, http and tcp, got ${kinds.join(' and ') || 'none'}`, undefined)
  }
  if (check.command !== undefined && !check.command[0]?.trim()) {
    throw invalidSpecError(`${at}.command`, 'expected a program and its arguments, like ["node", "check.js"]', undefined)
  }
  if (check.command !== undefined && !abilitiesOf(driverOf(task)).exec) {
    throw invalidSpecError(`${at}.command`, `the ${driverOf(task)} driver runs no commands; use http or tcp`, undefined)
  }
  checkPort(at, check, ports)
}

function checkPort(at: string, { http, tcp }: HealthCheck, ports: readonly Port[]): void {
  const probe = http ?? tcp
  if (probe === undefined || typeof probe.port === 'number') return
  const path = `${at}.${http ? 'http' : 'tcp'}.port`
  const usable = ports.filter(({ protocol }) => protocol !== 'udp')
  if (probe.port === undefined) {
    if (usable.length === 0) throw invalidSpecError(path, 'is missing; give a port number, or add a TCP port to ports', undefined)
    return
  }
  const names = usable.flatMap(({ name }) => name ?? [])
  if (names.includes(probe.port)) return
  const message = `expected a number or the name of a TCP port in ports (${names.join(', ') || 'none has a name'})`
  throw invalidSpecError(path, `${message}, got ${JSON.stringify(probe.port)}`, probe.port)
}

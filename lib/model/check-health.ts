/** Validates a task's health check. */

import { abilitiesOf, driverOf, isContainer } from './driver-abilities.js'
import type { HealthCheck } from './health.js'
import type { Port } from './port.js'
import type { ServiceSpec } from './service.js'
import { flag, invalid, listOf, object, optional, text, textOr, wholeNumber } from './validate.js'

const dayMs = 86_400_000
const probeKinds = ['command', 'http', 'tcp', 'disabled'] as const
const portSchema = optional(textOr(text(/^.{1,63}$/, 'a name in ports'), wholeNumber(1, 65_535, 'a port; or a name in ports')))

export const healthSchema = object({
  command: optional(listOf(text(/^[^\0]*$/, 'text without NUL'), 1024, 'command words')),
  http: optional(object({ path: text(/^\/[!-~]{0,2047}$/, 'a URL-encoded path like "/health"'), port: portSchema })),
  tcp: optional(object({ port: portSchema })),
  disabled: optional(flag()),
  intervalMs: optional(wholeNumber(1, dayMs, 'milliseconds')),
  timeoutMs: optional(wholeNumber(1, dayMs, 'milliseconds')),
  retries: optional(wholeNumber(1, 1_000_000, 'failed probes in a row')),
  startPeriodMs: optional(wholeNumber(0, dayMs, 'milliseconds')),
  startIntervalMs: optional(wholeNumber(1, dayMs, 'milliseconds')),
})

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

/** Formats the outcome of a deploy or update for each service: its addresses, its JSON entry, and any rollback. */

import type { Service } from '../../../protocol/contract/service-state.js'
import type { ServiceOutcome } from '../../../protocol/contract/waiting.js'
import { FailureInJson, jsonFailure } from '../failure.js'
import type { CliSession } from '../session.js'
import { reportRollback } from './rollback-report.js'

/** A range can publish hundreds of ports. */
const displayedAddressesMax = 8

/** The ports on which web servers and frameworks listen by default. */
const webPorts = new Set([80, 3000, 4000, 4173, 5000, 5173, 8000, 8080, 8081, 8888])

type Published = Pick<Service, 'name' | 'spec' | 'ports'>

/**
 * The client's URLs assume HTTP for every unknown port. This keeps `http://` only if the port's number, name or health check
 * suggests HTTP.
 */
function withoutGuessedScheme({ spec, ports = [] }: Published, url: string): string {
  const port = ports.find(({ published, protocol }) => protocol !== 'udp' && url.endsWith(`:${published}`))
  // Without a target, the task listens on $PORT, which is the convention of web apps.
  if (!port?.target) return url
  const { target, published = 0, name = '' } = port
  const isUsedForHttp = ports.length === 1 && (spec.task.health?.http ?? spec.task.ready?.http) !== undefined
  const isHttp = isUsedForHttp || webPorts.has(target) || webPorts.has(published) || /^(?:http|web)/.test(name)
  return isHttp ? url : url.replace('http://', '')
}

export function addressLines(service: Published, urls: readonly string[]): readonly string[] {
  const { name, spec } = service
  const ports = urls.map((url) => withoutGuessedScheme(service, url))
  const secured = new Set(spec.routes?.flatMap(({ host, tls }) => (tls === undefined || host?.includes('*') ? [] : (host ?? []))))
  const routes = spec.routes?.filter(({ host = '' }) => secured.has(host)) ?? []
  const addresses = [...new Set(routes.map(({ host, path = '/' }) => `https://${host}${path}`)), ...ports]
  const lines = addresses.slice(0, displayedAddressesMax).map((address) => `→ ${name}: ${address}`)
  const more = addresses.length - displayedAddressesMax
  return more > 0 ? [...lines, `→ ${name}: ${more} more addresses`] : lines
}

/** One entry of the JSON for each service. */
export function outcomeValues(outcomes: readonly ServiceOutcome[]): readonly object[] {
  return outcomes.map(({ service: { id, name, specVersion, running, desired, rollout, job }, state, waited }) => {
    return {
      id,
      name,
      outcome: state,
      specVersion,
      running,
      desired,
      rollout,
      job,
      ...(waited?.error && jsonFailure(waited.error)),
    }
  })
}

/** Reports rollbacks, and returns the error to throw. In JSON, first prints the error with `fields` and each service's outcome. */
export function failureWith(
  session: CliSession,
  thrown: unknown,
  outcomes: readonly ServiceOutcome[],
  fields: object = {},
): unknown {
  const { output, signal } = session
  for (const { service, state } of outcomes) if (state === 'rolled-back') reportRollback(session, service)
  if (output.options.format === 'table' || outcomes.length === 0) return thrown
  const error: unknown = signal.aborted ? signal.reason : thrown
  output.value({ ...jsonFailure(error), ...fields, services: outcomeValues(outcomes) }, '', '')
  return new FailureInJson(error)
}

/** Prints what has become of changed services. */

import type { Service } from '../../../protocol/contract/service-state.js'
import type { ServiceOutcome } from '../../../protocol/contract/waiting.js'
import { FailureInJson, jsonFailure } from '../failure.js'
import type { Session } from '../session.js'
import { reportRollback } from './rollback-report.js'

/** A range can publish hundreds of ports. */
const addressesShownMax = 8

export function addressLines({ name, spec }: Pick<Service, 'name' | 'spec'>, ports: readonly string[]): readonly string[] {
  const secured = new Set(spec.routes?.flatMap(({ host, tls }) => (tls === undefined || host?.includes('*') ? [] : (host ?? []))))
  const routes = spec.routes?.filter(({ host = '' }) => secured.has(host)) ?? []
  const addresses = [...new Set(routes.map(({ host, path = '/' }) => `https://${host}${path}`)), ...ports]
  const lines = addresses.slice(0, addressesShownMax).map((address) => `→ ${name}: ${address}`)
  const more = addresses.length - addressesShownMax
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

/** Reports rollbacks, and returns the error to throw. In JSON, first prints the error with `facts` and each service's outcome. */
export function failureWith(session: Session, thrown: unknown, outcomes: readonly ServiceOutcome[], facts: object = {}): unknown {
  const { output, signal } = session
  for (const { service, state } of outcomes) if (state === 'rolled-back') reportRollback(session, service)
  if (output.options.format === 'table' || outcomes.length === 0) return thrown
  const error: unknown = signal.aborted ? signal.reason : thrown
  output.value({ ...jsonFailure(error), ...facts, services: outcomeValues(outcomes) }, '', '')
  return new FailureInJson(error)
}

/**
 * Reports pending switches as problems in `skein status`. In a switch, a route or port moves to another service, or a host to an
 * ACME certificate. The old one keeps serving until the new one is ready, so what is served differs from the spec. Pure.
 */

import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered } from '../../control/manager/problem-outcome.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import {
  addressesClash,
  addressesOfOtherServices,
  ownedAddresses,
  pendingSwitches,
} from '../../protocol/store/resources/service/served-addresses.js'

/** Most switches take a few seconds, and should raise no alert. */
const graceMs = 30_000

export function* findSwitches({ view }: ProblemContext): Generator<FoundProblem> {
  for (const service of view.services()) {
    const { id, spec, served, namespace } = service
    // `served` is set only while a switch is pending. An address is a route or a published port.
    if (served === undefined) continue
    const pending = pendingSwitches(view, service)
    // An address that this service keeps for a successor is reported with that successor, if there is one.
    const unwanted = ownedAddresses(view, service).filter(
      (own) => own.state === 'held' && !addressesOfOtherServices(view, id).some((other) => addressesClash(own, other)),
    )
    const detail = joinNonEmpty(
      ...pending.map(
        ({ address, owner }) => `${address} stays with ${owner.namespace === namespace ? owner.spec.name : 'another service'}`,
      ),
      ...(served.yielded ?? []).map((address) => `${address} has moved to another service`),
      ...unwanted.map(({ key }) => `${key} is kept for a successor that does not exist`),
      ...(served.certificates ?? []).map(
        ({ host, source }) => `${host} ${source ? 'keeps its old certificate' : 'stays on HTTP'} until ACME has issued one`,
      ),
    )
    if (detail === '') continue
    const needsDeploy = pending.some(({ isContested }) => isContested) || served.yielded !== undefined || unwanted.length > 0
    yield {
      id: `switch/${id}`,
      kind: 'route',
      severity: 'warning',
      title: `${spec.name} has a pending route switch`,
      detail,
      remedy: needsDeploy
        ? "let the stack's deploy finish, or deploy it again"
        : pending.length > 0
          ? `see why it is not ready: skein service ps ${spec.name}`
          : 'see skein certificate ls',
      scope: namespaceOf(service),
      service: id,
      sinceMs: service.updatedAtMs,
      graceMs,
    }
  }
}

export function endOfSwitch({ view }: ProblemContext, id: string): ProblemOutcome {
  return view.service(id) === undefined ? closedBecause('the service was removed') : recovered
}

/**
 * The problems (alerts in `skein status`) of HTTP routes. The check for TLS certificates that cannot be obtained or that expire
 * is defined here. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, headOf, type ProblemOutcome, recovered, unknownBecause } from '../../control/manager/problem-outcome.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import { renewalMs } from './certificates.js'
import { findMountProblems } from './mounted-certificates.js'
import { endOfUntrustedProxy, findUntrustedProxies } from './proxy-problems.js'
import { endOfSwitch, findSwitches } from './switch-problems.js'

export const routeProblems = {
  finders: [findCertificates, findMountProblems, findSwitches, findUntrustedProxies],
  endings: { certificate: endOfCertificate, switch: endOfSwitch, proxy: endOfUntrustedProxy },
}

function* findCertificates({ view, certificates }: ProblemContext): Generator<FoundProblem> {
  for (const certificate of certificates) {
    const { host, source, state, notAfter, problem: detail } = certificate
    if (detail === undefined) continue
    const service = view.serviceByName(certificate.service, certificate.namespace)?.id
    const status = state === 'expired' ? 'has expired' : state === 'expiring' ? 'expires soon' : 'cannot be obtained'
    yield {
      id: `certificate/${source}/${host}`,
      kind: 'certificate',
      severity: state === 'expired' || notAfter === undefined ? 'critical' : 'warning',
      title: `The certificate for ${host} ${status}`,
      detail,
      remedy: source === 'acme' ? `fix the cause, then run skein certificate renew ${host}` : 'name a new secret in the route',
      scope: namespaceOf(certificate),
      ...(service && { service }),
      sinceMs: state === 'expired' ? notAfter?.getTime() : undefined,
    }
  }
}

/**
 * Decides how a problem that is no longer detected has ended. Recovery requires a valid certificate, because a new leader does
 * not know that the last order failed.
 */
function endOfCertificate({ view, certificates, wallMs }: ProblemContext, subject: string): ProblemOutcome {
  const [use, host] = headOf(subject)
  // The subject of a mounted certificate names the service instead of the host.
  if (use === 'mounted') {
    const service = view.service(host)
    return service === undefined || service.stopped ? closedBecause('the service was stopped or removed') : recovered
  }
  const certificate = certificates.find((each) => each.host === host)
  if (certificate === undefined) return closedBecause('no route uses it any more')
  const { state, source, pem } = certificate
  if (state === 'valid' && (source === 'secret' || renewalMs(pem) > wallMs)) return recovered
  return unknownBecause('no new certificate has arrived')
}

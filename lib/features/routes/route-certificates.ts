/** The state of each certificate that a route needs. Events, gauges and `doctor` all report it. Pure. */

import { dayMs } from '../../base/clock.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { RouteCertificate } from '../../protocol/contract/routes.js'
import { allRoutes, pemOf } from '../../protocol/store/resources/service/http-routes.js'
import { type CertificateDeps, type CertificateValidity, readValidity } from './certificates.js'

/** How early a certificate from a secret is reported as expiring. A person has to renew it, which may take days. */
const secretWarningMs = 14 * dayMs

export interface EvaluatedCertificate extends RouteCertificate {
  /** When the state next changes by time alone. */
  readonly changesAtMs: number
  /** Includes the private key, so it must never be sent in a response. */
  readonly pem?: string | undefined
}

/** One for each host and source. @param failureOf Why the last ACME order for a host failed. */
export function evaluateRouteCertificates(
  { view, open, wallMs }: CertificateDeps,
  failureOf: (host: string) => string | undefined,
): readonly EvaluatedCertificate[] {
  const evaluated = new Map<string, EvaluatedCertificate>()
  for (const route of allRoutes(view)) {
    const { host, tls, service } = route
    const key = JSON.stringify([host, tls])
    if (tls === undefined || evaluated.has(key)) continue
    const source = tls === 'acme' ? 'acme' : 'secret'
    const failure = source === 'acme' ? failureOf(host) : 'its secret cannot be read'
    const pem = pemOf(view, route, route.service.namespace, open)
    const validity = readValidity(pem)
    const info = { source, validity, failure: source === 'acme' || validity === undefined ? failure : undefined } as const
    evaluated.set(key, {
      host,
      service: service.spec.name,
      ...inNamespace(service.namespace),
      source,
      pem,
      ...evaluateCertificate(host, info, wallMs),
    })
  }
  return [...evaluated.values()]
}

interface CertificateInfo {
  readonly source: RouteCertificate['source']
  readonly validity: CertificateValidity | undefined
  readonly failure: string | undefined
}

export function evaluateCertificate(
  host: string,
  { source, validity, failure }: CertificateInfo,
  wallMs: number,
): Omit<EvaluatedCertificate, 'host' | 'service' | 'source'> {
  const never = Number.POSITIVE_INFINITY
  if (validity === undefined) {
    if (failure === undefined) return { state: 'ordered', changesAtMs: never }
    return { state: 'failing', problem: `could not get a certificate for ${host}: ${failure}`, changesAtMs: never }
  }
  const { fromMs, toMs } = validity
  const notAfter = new Date(toMs)
  // ACME renews with a third of the lifetime left, so at a sixth the renewal is long overdue.
  const warnsAtMs = toMs - (source === 'acme' ? (toMs - fromMs) / 6 : secretWarningMs)
  const state = wallMs >= toMs ? 'expired' : wallMs >= warnsAtMs ? 'expiring' : failure === undefined ? 'valid' : 'failing'
  const changesAtMs = [warnsAtMs, toMs].find((atMs) => atMs > wallMs) ?? never
  if (state === 'valid') return { state, notAfter, changesAtMs }
  const end = `the certificate for ${host} ${state === 'expired' ? 'expired' : 'expires'} at ${notAfter.toISOString()}`
  return { state, notAfter, problem: failure === undefined ? end : `${end}, and its renewal failed: ${failure}`, changesAtMs }
}

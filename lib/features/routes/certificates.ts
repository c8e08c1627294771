/** Parses and validates the TLS certificates of HTTP routes, which are stored as secrets. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { createSecureContext } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import { resolveServiceSpec } from '../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { invalidSpecError } from '../../model/validate.js'
import type { SealedRecord } from '../../protocol/store/backup-rule.js'
import { pemOf } from '../../protocol/store/resources/service/http-routes.js'
import type { StoreView } from '../../protocol/store/view.js'

export interface CertificateDeps {
  readonly view: StoreView
  readonly wallMs: number
  open(secret: string): Uint8Array | undefined
}

export function certificateDeps(deps: {
  readonly store: { view(): StoreView }
  readonly clock: Clock
  openSecret(secret: SealedRecord): Uint8Array
}): CertificateDeps {
  const view = deps.store.view()
  const open = (id: string): Uint8Array | undefined => {
    const secret = view.secret(id)
    return secret && deps.openSecret(secret)
  }
  return { view, wallMs: deps.clock.wallMs(), open }
}

/** Why the PEM text cannot serve the host, as the rest of a sentence about the certificate. */
export function certificateFault(pem: string, host: string, wallMs: number): string | undefined {
  if (!pem.includes('BEGIN CERTIFICATE')) return 'is not in PEM form'
  if (!pem.includes('PRIVATE KEY')) return 'has no private key; append the key, or name its secret too'
  try {
    const leaf = new X509Certificate(pem)
    if (!leaf.checkPrivateKey(createPrivateKey({ key: pem, passphrase: '' }))) return 'does not belong to the private key'
    createSecureContext({ cert: pem, key: pem })
    // Only a wildcard certificate fits an arbitrary name below the domain.
    const fitting = leaf.checkHost(host.replace('*', 'any-name-at-all')) ?? (isIP(host) === 0 ? undefined : leaf.checkIP(host))
    if (host !== '*' && fitting === undefined)
      return `does not fit the host ${host}; it is for ${(leaf.subjectAltName ?? leaf.subject).slice(0, 200)}`
  } catch (error) {
    return `cannot be used: ${messageOf(error)}`
  }
  const { fromMs, toMs } = validityOf(pem)
  if (toMs < wallMs) return `has ended: it expired at ${new Date(toMs).toISOString()}`
  return fromMs > wallMs ? `is not valid before ${new Date(fromMs).toISOString()}` : undefined
}

export interface CertificateValidity {
  readonly fromMs: number
  readonly toMs: number
}

export function validityOf(pem: string): CertificateValidity {
  const { validFrom, validTo } = new X509Certificate(pem)
  return { fromMs: Date.parse(validFrom), toMs: Date.parse(validTo) }
}

export function readValidity(pem = ''): CertificateValidity | undefined {
  try {
    return validityOf(pem)
  } catch {
    return undefined // the text holds no certificate
  }
}

/**
 * When to renew: after two thirds of the lifetime, which leaves a 90-day certificate a month for failed attempts. 0 if there is
 * no readable certificate.
 */
export function renewalMs(pem = ''): number {
  const { fromMs = 0, toMs = 0 } = readValidity(pem) ?? {}
  return fromMs + ((toMs - fromMs) * 2) / 3
}

/**
 * Checks only the certificates that a spec adds. One that has expired while in use must not block other updates of its service.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function rejectBadCertificates(
  { view, wallMs, open }: CertificateDeps,
  service: string,
  spec: ServiceSpec,
  namespace: string,
): void {
  const before = view.spec(service, view.service(service)?.specVersion ?? 0)?.routes ?? []
  for (const [index, route] of (resolveServiceSpec(spec).resolved.routes ?? []).entries()) {
    const { host, tls } = route
    if (typeof tls !== 'object' || before.some((was) => was.host === host && isDeepStrictEqual(was.tls, tls))) continue
    const pem = pemOf(view, route, namespace, open)
    const fault = pem === undefined ? undefined : certificateFault(pem, host, wallMs)
    if (fault !== undefined)
      throw invalidSpecError(`routes[${index}].tls`, `the certificate in secret ${tls.secret} ${fault}`, tls.secret)
  }
}

/** The latest ACME challenge of each host (RFC 8555 §8.3), which a node's proxy answers itself. */
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { Clock } from '../../../../base/clock.js'
import { issueCertificate, readCertificate, rootValidity, serialBytes } from '../../../../protocol/security/certificate.js'
import { keyPairOf } from '../../../../protocol/security/keys.js'

const challengePath = '/.well-known/acme-challenge/'
/** As long as an order may take. */
const pendingMs = 120_000

export class AcmeChallenges {
  readonly #clock: Pick<Clock, 'now'>
  readonly #challenges = new Map<string, { readonly path: string; readonly answer: string; readonly untilMs: number }>()
  #placeholder: SecureContext | undefined

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  set(host: string, token: string, answer: string): void {
    this.#challenges.set(host, { path: challengePath + token, answer, untilMs: this.#clock.now() + pendingMs })
  }

  get(host: string): { readonly path: string; readonly answer: string } | undefined {
    return this.#challenges.get(host)
  }

  /**
   * A self-signed certificate for a host that waits for its first. A CDN or a load balancer may redirect the challenge to HTTPS,
   * where the authority accepts any certificate.
   */
  placeholderFor(host: string): SecureContext | undefined {
    if (this.#clock.now() >= (this.#challenges.get(host)?.untilMs ?? Number.NEGATIVE_INFINITY)) return undefined
    this.#placeholder ??= selfSigned()
    return this.#placeholder
  }
}

function selfSigned(): SecureContext {
  const keys = keyPairOf(generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey)
  const name = { cluster: 'skein', id: 'placeholder' }
  const der = issueCertificate(
    { name, keys },
    { ...name, role: 'worker' },
    keys.publicKey,
    rootValidity,
    randomBytes(serialBytes),
  )
  return createSecureContext({
    cert: readCertificate(der).x509.toString(),
    key: keys.privateKey.export({ type: 'pkcs8', format: 'pem' }),
  })
}

/** The latest ACME challenge of each host (RFC 8555 §8.3), which a node's proxy answers itself. */
import { generateKeyPairSync, randomInt, sign, X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { Clock } from '../../../../base/clock.js'
import * as der from '../../../../base/der.js'

const challengePath = '/.well-known/acme-challenge/'
/** As long as an order may take. */
const pendingMs = 120_000
const oids = { ecdsaWithSha256: '1.2.840.10045.4.3.2', commonName: '2.5.4.3' }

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

/** RFC 5280 §4.1, without extensions. It names no host, so no client that verifies certificates accepts it. */
function selfSigned(): SecureContext {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const algorithm = der.sequence(der.oid(oids.ecdsaWithSha256))
  const name = der.sequence(der.set(der.sequence(der.oid(oids.commonName), der.utf8String('skein placeholder'))))
  const validity = der.sequence(der.time(Date.UTC(2020, 0, 1)), der.time(Date.UTC(2120, 0, 1)))
  const [version3, serial] = [der.explicit(0, der.integer(2)), der.integer(randomInt(1, 2 ** 31))]
  const body = der.sequence(version3, serial, algorithm, name, validity, name, publicKey.export({ format: 'der', type: 'spki' }))
  const certificate = new X509Certificate(der.sequence(body, algorithm, der.bitString(sign('sha256', body, privateKey))))
  return createSecureContext({ cert: certificate.toString(), key: privateKey.export({ type: 'pkcs8', format: 'pem' }) })
}

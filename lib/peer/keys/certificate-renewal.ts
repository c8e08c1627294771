import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import type { RenewResponse } from '../../protocol/contract/peers/join.js'
import {
  type Credentials,
  checkNewCertificate,
  isKeyDue,
  type KeyPair,
  makeKeyPair,
  readCertificate,
  renewalDelayMs,
} from '../../protocol/security/index.js'

export interface CertificateRenewerDeps {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly credentials: Credentials
  /** Switches to a self-issued certificate if the current one is not valid now and the peer can issue one. True if it did. */
  bridge(): boolean
  /** True if the certificate has expired, and only the present key can get another. */
  isLockedOut?(): boolean
  /**
   * This peer may run from a copy of another peer's directory. If it changed the key, the original peer could never renew again.
   */
  readonly mayBeCopy?: boolean
  /** Asks the leader for a certificate for these keys. */
  renew(keys: KeyPair): Promise<RenewResponse>
  /** Saves the new certificate and starts presenting it. */
  adopt(keys: KeyPair, response: RenewResponse): Promise<void>
}

/** A root rotation makes every node renew. Spread over this time, 1,000 nodes cause 200 renewals a second. */
const rotationSpreadMs = 5_000

/** The longest pause between attempts while the certificate gives no access. */
const lockedOutRetryMs = 10_000

/**
 * Renews this peer's certificate before it expires, and promptly after a rotation of the cluster's root CA. Existing connections
 * stay up.
 */
export class CertificateRenewer {
  readonly #deps: CertificateRenewerDeps
  /** A random number, drawn once for each certificate, that varies the time of its renewal. */
  #jitter: number
  /** Counts requests for an immediate renewal. `#fulfilled` is the count when the last successful renewal began. */
  #requestCount = 0
  #fulfilled = 0
  #failures = 0
  #cancel: (() => void) | undefined
  #unobserve: (() => void) | undefined
  #work: Promise<void> | undefined

  constructor(deps: CertificateRenewerDeps) {
    this.#deps = deps
    this.#jitter = deps.random()
  }

  start(): void {
    this.#unobserve = this.#deps.credentials.observe(() => this.#schedule())
    this.#schedule()
  }

  /** Renews now, whatever the certificate's age, and retries until it succeeds. */
  renew(): void {
    this.#requestCount++
    this.#schedule()
  }

  get #isRequested(): boolean {
    return this.#requestCount > this.#fulfilled
  }

  async stop(): Promise<void> {
    this.#unobserve?.()
    this.#cancel?.()
    this.#unobserve = undefined
    await this.#work
  }

  #schedule(): void {
    this.#cancel?.()
    this.#cancel = undefined
    if (this.#work !== undefined || this.#unobserve === undefined) return
    const delayMs = this.#delayMs()
    if (delayMs !== undefined) this.#cancel = this.#deps.clock.after(delayMs, () => this.#due())
  }

  #delayMs(): number | undefined {
    const { credentials, clock, random } = this.#deps
    const { certificate } = credentials
    if (certificate === undefined) return undefined
    if (this.#isRequested && this.#failures === 0) return 0
    if (this.#deps.isLockedOut?.()) return Math.min(1_000 * this.#failures, lockedOutRetryMs) * (0.5 + random() / 2)
    if (credentials.isOfNewestRoot && !this.#isRequested)
      return renewalDelayMs(certificate, this.#jitter, clock.wallMs(), this.#failures)
    if (this.#failures > 0) return Math.min(1_000 * 2 ** this.#failures, 60_000) * (0.5 + random() / 2)
    return random() * rotationSpreadMs
  }

  #due(): void {
    const { credentials, clock } = this.#deps
    const { certificate } = credentials
    if (certificate === undefined) return
    const isDue =
      this.#isRequested || !credentials.isOfNewestRoot || renewalDelayMs(certificate, this.#jitter, clock.wallMs(), 0) === 0
    if (!isDue) {
      this.#schedule()
      return
    }
    this.#work = this.#renew().finally(() => {
      this.#work = undefined
      this.#schedule()
    })
  }

  /**
   * The key pair for the next certificate. A routine renewal keeps the current key until that is due for replacement. A requested
   * renewal or a root rotation gets a new key, unless the peer is locked out.
   */
  async #nextKeys(): Promise<KeyPair> {
    const { credentials, clock, isLockedOut, mayBeCopy } = this.#deps
    const { certificate } = credentials
    const { own } = credentials.state
    if (certificate === undefined || own === undefined) return await makeKeyPair()
    const isRoutine = !this.#isRequested && credentials.isOfNewestRoot
    const keepsKey = isLockedOut?.() || (isRoutine && (mayBeCopy || !isKeyDue(certificate, clock.wallMs())))
    return keepsKey ? own.keys : await makeKeyPair()
  }

  /** Never rejects. After a failure the current certificate stays in use, and the renewal is retried long before expiry. */
  async #renew(): Promise<void> {
    const { bridge, renew, adopt, credentials, clock, logger, random } = this.#deps
    try {
      const keys = await this.#nextKeys()
      if (bridge()) this.#requestCount++
      const requestCount = this.#requestCount // a request that arrives during this call needs another renewal
      const response = await renew(keys)
      const validity = readCertificate(response.certificate)
      checkNewCertificate(validity, clock.wallMs())
      // A key that has served another role must not stay in use.
      if (keys === credentials.state.own?.keys && response.role !== credentials.role) this.#requestCount++
      await adopt(keys, response)
      this.#fulfilled = requestCount
      this.#jitter = random()
      const isAlreadyDue = renewalDelayMs(validity, this.#jitter, clock.wallMs(), 0) === 0
      // If the new certificate is already due, the clocks differ by days. Back off: the next would be due too.
      this.#failures = isAlreadyDue ? this.#failures + 1 : 0
    } catch (error) {
      this.#failures += 1
      logger.warn({ error: messageOf(error), failures: this.#failures }, 'the certificate could not be renewed; trying again')
    }
  }
}

import { seededRandom } from '../../base/random.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { Access } from '../../model/nodes/access.js'
import {
  type AuthorityWorld,
  type CertifiedRole,
  Credentials,
  certificateLifetimes,
  createInitialAccess,
  digestOf,
  formatKeyString,
  issueFrom,
  issuingRoot,
  type KeyPair,
  makeKeyPair,
  makeSealKey,
  type OwnCertificate,
  type Trust,
  trustOf,
} from '../../protocol/security/index.js'

/**
 * A certificate authority for tests. It issues the certificates with which peers authenticate, for any identity and any time.
 * @advanced Use `testTransport`, which issues the certificates that its tests need.
 */
export class TestAuthority {
  readonly cluster: string
  /** The cluster's key for encrypting stored secrets. */
  readonly dataKey: Uint8Array
  /** The cluster's security record, which includes its root certificates. */
  access: Access
  readonly #keys: KeyPair

  private constructor(cluster: string, dataKey: Uint8Array, access: Access, keys: KeyPair) {
    this.cluster = cluster
    this.dataKey = dataKey
    this.access = access
    this.#keys = keys
  }

  static async make(cluster = 'testcluster0'): Promise<TestAuthority> {
    const dataKey = makeSealKey()
    const access = await createInitialAccess({ cluster, dataKey, nowMs: Date.now() }, seededRandom(1))
    return new TestAuthority(cluster, dataKey, access, await makeKeyPair())
  }

  /**
   * Returns the context that issuing a certificate needs: the cluster id, its data key and the time.
   * @param nowMs The time at which certificates are issued.
   */
  world(nowMs = Date.now()): AuthorityWorld {
    return { cluster: this.cluster, dataKey: this.dataKey, nowMs }
  }

  /** What a member verifies other peers against: the cluster's root certificates. */
  get trust(): Extract<Trust, { type: 'roots' }> {
    return trustOf(this.cluster, this.access)
  }

  /** What a joining peer verifies the cluster against: the root certificate's digest, as its join token carries it. */
  get pin(): Trust {
    return { type: 'pin', digest: digestOf(issuingRoot(this.access).certificate) }
  }

  /** All credentials share one key pair, because tests check only the content of certificates. */
  credentials(
    role: CertifiedRole,
    id: string,
    options: { issuedMs?: number | undefined; wallMs?: (() => number) | undefined } = {},
  ): Credentials {
    warnOfUnknownOptions('TestAuthority.credentials', options, ['issuedMs', 'wallMs'])
    const { issuedMs = Date.now(), wallMs = () => Date.now() } = options
    const certificate = issueFrom(
      this.access,
      this.world(issuedMs),
      { cluster: this.cluster, role, id },
      this.#keys.publicKey,
      certificateLifetimes.nodeMs,
    )
    return new Credentials({ own: { certificate, keys: this.#keys }, trust: this.trust }, wallMs)
  }

  /** Credentials as a string, to pass to another process. */
  keyString(role: CertifiedRole, id: string): string {
    const { own } = this.credentials(role, id).state
    return formatKeyString({ own: own as OwnCertificate, trust: this.trust, addresses: ['127.0.0.1:1'] })
  }

  /** The credentials of a joining peer that has only a token. */
  newcomer(): Credentials {
    return new Credentials({ own: undefined, trust: this.pin }, () => Date.now())
  }
}

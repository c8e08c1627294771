/**
 * This process's certificate and trusted root CAs, for the mutual TLS of its links (connections between peers or clients). Both
 * can be replaced while links are up. Before joining, a process may have only a pin: the digest of a root, taken from its token.
 */

import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls'
import { sha256Hex } from '../../base/values/sha256.js'
import { digestOf, isIssuedBy, type ParsedCertificate, readCertificate, toPem } from './certificate.js'
import type { Identity, LinkRole, LinkSide } from './identity.js'
import type { KeyPair } from './keys.js'
import {
  type AccessKeyLookup,
  identifyPeer,
  type KeyRecords,
  noRecords,
  type PresentedCertificates,
  type Trust,
} from './trust.js'

/** A certificate with its key. */
export interface OwnCertificate {
  /** DER. */
  readonly certificate: Uint8Array
  readonly keys: KeyPair
}

export interface CredentialsState {
  /** Undefined until a certificate is issued. Until then the process can dial as a newcomer but cannot accept links. */
  readonly own: OwnCertificate | undefined
  readonly trust: Trust
}

/** Links use TLS 1.3 only. AES-128-GCM comes first because it is fastest with hardware AES. */
export const tlsOptions = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256',
  honorCipherOrder: true,
  // `trust` verifies certificates, so this list is unused. Without it the first context parses Node's bundled roots, which is a
  // third of this library's load time.
  ca: [] as string[],
} satisfies SecureContextOptions

/** For diallers that do not know the cluster's server name. With no certificate, the handshake fails and reveals nothing. */
export const strangersContext: SecureContext = createSecureContext(tlsOptions)

/** The credentials of one process. `replace` affects new links only. */
export class Credentials {
  /** The last known set of demoted nodes. Their manager certificates no longer grant the manager role. */
  demoted: ReadonlySet<string> = new Set()
  /** Checks a key against the node records, which are only available on a manager. */
  isOnRecord: KeyRecords = noRecords
  /** Looks up the cluster's access keys. Set while this peer is a manager. */
  keyDesk: AccessKeyLookup | undefined
  /**
   * True while this peer is a manager that is starting or stopping. It cannot tell its own cluster's access keys from strangers
   * then, so a listener drops a dial with an unknown server name instead of rejecting it.
   */
  lacksRecords: () => boolean = () => false
  readonly #wallMs: () => number
  readonly #listeners = new Set<() => void>()
  #state: CredentialsState
  #own: ParsedCertificate | undefined
  #context: SecureContext | undefined

  /** @param wallMs milliseconds since 1970, for certificates' validity. */
  constructor(state: CredentialsState, wallMs: () => number) {
    this.#wallMs = wallMs
    this.#state = state
    this.#own = readOwn(state)
  }

  /** @throws {SkeinError} ERR_SKEIN_BAD_CERTIFICATE for an own certificate that cannot be read; nothing is changed then */
  replace(state: Partial<CredentialsState>): void {
    const next = { ...this.#state, ...state }
    this.#own = readOwn(next)
    this.#state = next
    this.#context = undefined
    for (const listener of [...this.#listeners]) listener()
  }

  /** Calls `listener` after every `replace`. Returns a function that unsubscribes. */
  observe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  get state(): CredentialsState {
    return this.#state
  }

  /** This process's certificate, parsed. */
  get certificate(): ParsedCertificate | undefined {
    return this.#own
  }

  /** Undefined while only a pin is known. */
  get cluster(): string | undefined {
    return this.#state.trust.type === 'roots' ? this.#state.trust.cluster : undefined
  }

  /** DER of the root that issues now, as far as this process knows; undefined while only a pin is known. */
  get newestRoot(): Uint8Array | undefined {
    return this.#state.trust.type === 'roots' ? this.#state.trust.roots[0] : undefined
  }

  /** Whether the newest known root issued this process's certificate. If not, renewal is due regardless of age. */
  get isOfNewestRoot(): boolean {
    const newest = this.newestRoot
    return this.#own === undefined || newest === undefined || isIssuedBy(this.#own, readCertificate(newest))
  }

  get role(): LinkRole {
    return (this.#own?.subject.unit as LinkRole | undefined) ?? 'newcomer'
  }

  /** Sent with the certificate: roots for peers that only have a digest, cross-certificates for peers with an older root. */
  get chain(): readonly Uint8Array[] {
    const { trust } = this.#state
    return trust.type === 'roots' ? [...trust.roots, ...trust.crosses] : []
  }

  /** The TLS server name (SNI) for dialling. Only cluster members and token holders can derive it. */
  get serverName(): string {
    const { trust } = this.#state
    return trust.type === 'roots' ? nameOf('cluster', trust.cluster) : serverNameOfPin(trust.digest)
  }

  /** Whether a dialler that asks for this name knows our cluster. */
  knows(serverName: string): boolean {
    const { trust } = this.#state
    if (trust.type === 'pin') return false
    if (serverName === nameOf('cluster', trust.cluster)) return true
    if ([...trust.roots, ...trust.retired].some((root) => serverName === serverNameOfPin(digestOf(root)))) return true
    return this.keyDesk?.chainFor(serverName) !== undefined
  }

  /** For either end of a TLS connection. */
  context(): SecureContext {
    this.#context ??= makeContext(this.#state.own)
    return this.#context
  }

  /** Identifies the other end of a link. @throws {SkeinError} ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_OTHER_CLUSTER */
  identify(shown: PresentedCertificates, theirSide: LinkSide): Identity {
    const identity = identifyPeer(this.#state.trust, shown, theirSide, this.#wallMs(), this.isOnRecord, this.keyDesk)
    return identity.role === 'manager' && this.demoted.has(identity.node) ? { ...identity, role: 'demoted' } : identity
  }
}

function readOwn({ own }: CredentialsState): ParsedCertificate | undefined {
  return own === undefined ? undefined : readCertificate(own.certificate)
}

function makeContext(own: OwnCertificate | undefined): SecureContext {
  if (own === undefined) return createSecureContext(tlsOptions)
  const key = own.keys.privateKey.export({ format: 'pem', type: 'pkcs8' })
  return createSecureContext({ ...tlsOptions, key, cert: toPem(own.certificate) })
}

export function serverNameOfPin(digest: string): string {
  return nameOf('root', digest)
}

/** A hashed host name, which reveals nothing about the cluster. */
function nameOf(kind: 'cluster' | 'root', text: string): string {
  return `${sha256Hex(`skein ${kind} ${text}`).slice(0, 32)}.skein`
}

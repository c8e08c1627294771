import type { Keyring } from './keyring.js'

/**
 * The cluster's trust data: root certificates, join tokens and the keys for UDP datagrams. Secrets are encrypted with the
 * cluster's data key.
 */
export interface Access {
  /** Newest first. The newest root issues certificates. */
  readonly roots: readonly Root[]
  /** The encrypted secrets of the join tokens. */
  readonly tokens: { readonly manager: Uint8Array; readonly worker: Uint8Array }
  /** Fingerprints of earlier token secrets, newest first, so that an error can report that a token was rotated. */
  readonly revoked: readonly string[]
  /** Datagram keys, with each secret encrypted. Undefined until the first leader has created them. */
  readonly keyring: Keyring | undefined
}

export interface Root {
  /** The self-signed certificate, as DER. */
  readonly certificate: Uint8Array
  /** This root's key certified by the previous root, as DER. Peers that trust only the previous root need it. */
  readonly cross: Uint8Array | undefined
  /** The private key as PKCS 8, encrypted with the data key. Undefined once the root no longer issues certificates. */
  readonly key: Uint8Array | undefined
  /** A certificate from a `retired` root is accepted only for requesting a new certificate. */
  readonly state: 'trusted' | 'retired'
}

/** What the cluster knows of a node's certificate. */
export interface NodeCertificate {
  /** Fingerprint of the node's public key: only its holder may be this node. */
  readonly key: string
  /**
   * Fingerprint of the key that requested the renewal. The node has no other key if the reply was lost. Undefined after a join.
   */
  readonly before?: string | undefined
  /** Digest of the root that issued the certificate. */
  readonly root: string
  readonly notAfterMs: number
}

/**
 * security: authentication between peers and clients, and encryption at rest ("sealing").
 *
 * Connections use mutual TLS with certificates from the cluster's own CA (`certificate`, `trust`, `credentials`). `authority`
 * issues them, with keys stored in the replicated state. A join token pins the root certificate, and lets a new node request its
 * first certificate.
 *
 * May import: base, model, storage. Must never know: raft, the store, how bytes travel.
 * @module
 */
export * from './access-key.js'
export * from './authority.js'
export {
  type CertificateSubject,
  certificateMaxBytes,
  digestOf,
  issueCertificate,
  readCertificate,
  serialBytes,
  toPem,
  type Validity,
} from './certificate.js'
export { openKeyring, withNextKeyring } from './cluster-keys.js'
export * from './credentials.js'
export { foundingRoot } from './founding-root.js'
export * from './identity.js'
export * from './join-token.js'
export * from './key-store.js'
export * from './key-string.js'
export { checkPublicKey, fingerprint, type KeyPair, makeKeyPair } from './keys.js'
export { isContinuation, LogSealing } from './log-sealing.js'
export { keyFromPassphrase, type PassphraseKey, passphraseSaltBytes } from './passphrase-key.js'
export * from './possession.js'
export { isSealed, RecordSealer, type RecordSealing, sealedExtraBytes } from './record-sealer.js'
export * from './renewal.js'
export * from './root-rotation.js'
export { makeSealKey, seal, sealer, sealKeyBytes, unseal } from './seal.js'
export { openSecret, sealSecret } from './secret-sealing.js'
export { expiryOf } from './token-expiry.js'
export * from './trust.js'

/**
 * Creates and parses access keys. An access key is a P-256 private key: `SKN-A1-<digest of the anchor>-<private key><checksum>`.
 * Its holder presents a self-signed certificate, and TLS proves possession. The key never leaves the client, and the cluster
 * issues nothing that could outlive it.
 *
 * The anchor is a CA certificate by which the client verifies the cluster. It cross-signs the cluster's current root
 * certificates.
 */
import { createECDH, createPrivateKey, randomBytes } from 'node:crypto'
import { SkeinError } from '../../base/errors.js'
import type { KeyAnchor } from '../../model/tenants/access-key.js'
import { digestOf, issueCertificate, issueRootCertificate, readCertificate, rootValidity, serialBytes } from './certificate.js'
import type { CredentialsState } from './credentials.js'
import {
  base36,
  base36ToHex,
  canonicalCase,
  checksumLength,
  checksumOf,
  digestLength,
  splitJoinString,
  unquoted,
} from './join-token.js'
import { fingerprint, type KeyPair, keyPairOf, makeKeyPair, readPrivateKey, writePrivateKey } from './keys.js'

export interface AccessString {
  /** The digest of the anchor, in hex. */
  readonly anchor: string
  /** The private key's 32 bytes. */
  readonly secret: Uint8Array
  readonly addresses: readonly string[]
}

const prefix = 'SKN-A1-'
const form = new RegExp(`^${prefix}([0-9a-z]{${digestLength}})-([0-9a-z]{${digestLength}})[0-9a-z]{${checksumLength}}$`)
/** An anchor outlasts its cluster, so its name cannot have the cluster's id. */
const anchorName = { cluster: 'skein', id: 'access keys' }

/** A new private key, and the only thing that the cluster learns about it. */
export async function makeAccessSecret(): Promise<{ readonly secret: Uint8Array; readonly fingerprint: string }> {
  const { privateKey, publicKey } = await makeKeyPair()
  return {
    secret: Buffer.from(privateKey.export({ format: 'jwk' }).d as string, 'base64url'),
    fingerprint: fingerprint(publicKey),
  }
}

export function isAccessString(text: string): boolean {
  return /^skein:\/\/SKN-A1-/i.test(unquoted(text))
}

export function formatAccessString({ anchor, secret, addresses }: AccessString): string {
  const body = `${prefix}${base36(Buffer.from(anchor, 'hex'))}-${base36(secret)}`
  return `skein://${body}${checksumOf(body)}@${addresses.join(',')}`
}

/** @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING; the message never shows the key */
export function parseAccessString(input: string): AccessString {
  const { token, addresses } = splitJoinString(input)
  const text = canonicalCase(token)
  const [anchor, secret] = (form.exec(text) ?? []).slice(1).map(base36ToHex)
  if (!form.test(text)) {
    const length = prefix.length + 2 * digestLength + 1 + checksumLength
    throw badKeyError('key', `expected ${length} letters, digits and dashes before the @, got ${text.length} characters`)
  }
  if (checksumOf(text.slice(0, -checksumLength)) !== text.slice(-checksumLength) || anchor === undefined || secret === undefined)
    throw badKeyError('checksum', 'it does not fit the rest, so characters were mistyped')
  return { anchor, secret: Buffer.from(secret, 'hex'), addresses: [...new Set(addresses())] }
}

/**
 * The certificate that the key's holder presents, and the anchor that it trusts.
 * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING
 */
export function credentialsOfKey({ anchor, secret }: AccessString): CredentialsState {
  const keys = keysOf(secret)
  const subject = { cluster: anchorName.cluster, role: 'key', id: 'key' } as const
  const certificate = issueCertificate({ name: subject, keys }, subject, keys.publicKey, rootValidity, randomBytes(serialBytes))
  return { own: { certificate, keys }, trust: { type: 'pin', digest: anchor } }
}

/**
 * Creates an anchor, with its private key encrypted by `seal`.
 * @param root The digest of the issuing root.
 */
export async function makeAnchor(root: string, seal: (id: string, data: Uint8Array) => Uint8Array): Promise<KeyAnchor> {
  const keys = await makeKeyPair()
  const certificate = issueRootCertificate(
    { name: anchorName, keys },
    anchorName,
    keys.publicKey,
    rootValidity,
    randomBytes(serialBytes),
  )
  const id = digestOf(certificate)
  return { id, certificate, sealed: seal(id, writePrivateKey(keys)), root }
}

/** The certificates that lead from these roots to the anchor. @param pkcs8 The anchor's private key. */
export function chainToAnchor(
  { certificate }: KeyAnchor,
  pkcs8: Uint8Array,
  roots: readonly Uint8Array[],
): readonly Uint8Array[] {
  const issuer = { name: anchorName, keys: readPrivateKey(pkcs8, 'the anchor of the access keys') }
  const crosses = roots.map(readCertificate).map(({ subject, x509 }) => {
    const publicKey = x509.publicKey.export({ format: 'der', type: 'spki' })
    return issueRootCertificate(
      issuer,
      { cluster: subject.cluster, id: subject.name },
      publicKey,
      rootValidity,
      randomBytes(serialBytes),
    )
  })
  return [certificate, ...crosses]
}

function keysOf(secret: Uint8Array): KeyPair {
  const curve = createECDH('prime256v1')
  try {
    curve.setPrivateKey(secret)
  } catch {
    throw badKeyError('key', 'it is not a key')
  }
  const point = curve.getPublicKey()
  const [d, x, y] = [secret, point.subarray(1, 33), point.subarray(33)].map((part) => Buffer.from(part).toString('base64url'))
  return keyPairOf(createPrivateKey({ key: { kty: 'EC', crv: 'P-256', d, x, y } as never, format: 'jwk' }))
}

function badKeyError(part: string, message: string): SkeinError {
  const hint = 'copy the key again, or ask an admin to make another with skein access create'
  return new SkeinError('ERR_SKEIN_BAD_JOIN_STRING', `access key, ${part}: ${message}; ${hint}`, { part })
}

/**
 * Derives a root CA from the seed of a bootstrap (founding) token, identically on every host, so that the initial managers can
 * authenticate each other before the cluster exists. This root cross-signs the cluster's first root and issues nothing
 * afterwards.
 */
import { createECDH, createPrivateKey, hkdfSync } from 'node:crypto'
import { p256 } from '@noble/curves/nist.js'
import { bytesToNumberBE, numberToBytesBE } from '@noble/curves/utils.js'
import { type Issuer, issueRootCertificate, rootValidity, serialBytes } from './certificate.js'
import { keyPairOf } from './keys.js'

export interface FoundingRoot {
  /** Id of the future cluster. */
  readonly cluster: string
  readonly issuer: Issuer
  /** DER, signed by itself. */
  readonly certificate: Uint8Array
  /** First secret of the cluster's manager token. */
  readonly secret: string
}

/** Bytes of a founding token's seed. */
export const foundingSeedBytes = 32

/** Pure: the same seed gives the same root, byte by byte. */
export function foundingRoot(seed: Uint8Array): FoundingRoot {
  const cluster = letters(derive(seed, 'cluster', 32), 12)
  const scalar = numberToBytesBE((bytesToNumberBE(derive(seed, 'root key', 48)) % (p256.Point.Fn.ORDER - 1n)) + 1n, 32)
  const curve = createECDH('prime256v1')
  curve.setPrivateKey(scalar)
  const point = curve.getPublicKey()
  const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url')
  const jwk = {
    kty: 'EC',
    crv: 'P-256',
    d: base64(scalar),
    x: base64(point.subarray(1, 33)),
    y: base64(point.subarray(33)),
  }
  const keys = keyPairOf(createPrivateKey({ key: jwk, format: 'jwk' }))
  const issuer: Issuer = {
    name: { cluster, id: letters(derive(seed, 'root name', 32), 12) },
    keys,
    sign: (body) => signDeterministically(scalar, body),
  }
  const serial = derive(seed, 'serial', serialBytes)
  const certificate = issueRootCertificate(issuer, issuer.name, keys.publicKey, rootValidity, serial)
  return { cluster, issuer, certificate, secret: letters(derive(seed, 'manager token', 32), 26) }
}

/**
 * ECDSA with the nonce of RFC 6979, so the same key and message give the same 64 bytes on every host. Node's own signatures are
 * random.
 */
export function signDeterministically(privateKey: Uint8Array, message: Uint8Array): Uint8Array {
  // The default table takes 70 ms to build, and a process signs only a few times.
  p256.Point.BASE.precompute(1)
  // `lowS` would change half of all signatures, and with them the root that an existing token stands for.
  return p256.sign(message, privateKey, { lowS: false })
}

function derive(seed: Uint8Array, purpose: string, length: number): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', seed, 'skein founding 1', purpose, length))
}

/** The number's last `count` digits in base 36. The bias is at most 2^-90. */
function letters(bytes: Uint8Array, count: number): string {
  return bytesToNumberBE(bytes).toString(36).padStart(count, '0').slice(-count)
}

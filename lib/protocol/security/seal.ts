/** Encrypts small secrets at rest with AES-256-GCM. The purpose is associated data, so ciphertexts cannot be swapped. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto'
import { SkeinError } from '../../base/errors.js'

/** Bytes of a sealing key. */
export const sealKeyBytes = 32
const algorithm = 'aes-256-gcm'
const nonceBytes = 12
const tagBytes = 16
/** The chunk size for decrypting into a caller's buffer. Each chunk allocates a temporary buffer of this size. */
const stepBytes = 256 * 1024

/** A key for `seal`. */
export function makeSealKey(): Uint8Array {
  return randomBytes(sealKeyBytes)
}

/** Nonce, ciphertext, tag. Random nonces: at most 2^32 seals per key (NIST SP 800-38D §8.3), far beyond what a cluster seals. */
export function seal(key: Uint8Array, purpose: string, plain: Uint8Array): Uint8Array {
  const { add, end } = sealer(key, purpose)
  add(plain)
  return Buffer.concat(end())
}

/** Seals a value that arrives in parts. The parts that `end` returns, joined, are what `seal` returns. */
export function sealer(key: Uint8Array, purpose: string): { add(plain: Uint8Array): void; end(): readonly Uint8Array[] } {
  const nonce = randomBytes(nonceBytes)
  const cipher = createCipheriv(algorithm, key, nonce).setAAD(Buffer.from(purpose))
  const parts = [nonce]
  return { add: (plain) => void parts.push(cipher.update(plain)), end: () => [...parts, cipher.final(), cipher.getAuthTag()] }
}

/**
 * @param into Receives a large value, so that no second buffer of its size is made. `sealed` may lie at its start.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT: damaged, sealed for something else, or with another key
 */
export function unseal(key: Uint8Array, purpose: string, sealed: Uint8Array, into?: Uint8Array): Uint8Array {
  try {
    const decipher = createDecipheriv(algorithm, key, sealed.subarray(0, nonceBytes), { authTagLength: tagBytes })
    decipher.setAAD(Buffer.from(purpose))
    decipher.setAuthTag(sealed.subarray(sealed.length - tagBytes))
    const text = sealed.subarray(nonceBytes, sealed.length - tagBytes)
    const plain = into?.subarray(0, text.length) ?? decipher.update(text)
    if (into !== undefined)
      for (let at = 0; at < text.length; at += stepBytes) plain.set(decipher.update(text.subarray(at, at + stepBytes)), at)
    // GCM holds no bytes back, so this only verifies the tag.
    decipher.final()
    return plain
  } catch (cause) {
    throw new SkeinError(
      'ERR_SKEIN_CORRUPT',
      `${purpose}: cannot be decrypted; it is damaged or was encrypted with another key`,
      { file: purpose },
      { cause },
    )
  }
}

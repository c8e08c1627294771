/**
 * Encryption at rest for high-volume records (log commands, snapshot chunks, table rows):
 *
 *     u8 0xc1 | salt 16 | u64 counter | ciphertext | tag 16
 *
 * The cipher is AES-256-GCM. Each sealer picks a random salt and derives its key from the data key with HKDF-SHA256. The counter
 * is the nonce, so no nonce repeats under a key. Random nonces would limit a key to 2^32 records (SP 800-38D §8.3).
 */
import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync, type KeyObject, randomBytes } from 'node:crypto'
import { assert } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import { sealKeyBytes } from './seal.js'
import { Slab } from './slab.js'

/** No msgpack value starts with this byte, so it distinguishes sealed records from plaintext ones. */
export const sealMark = 0xc1
const saltBytes = 16
const counterBytes = 8
const headBytes = 1 + saltBytes + counterBytes
const tagBytes = 16
const algorithm = 'aes-256-gcm'
/** Nonce: four zeros, then the counter. */
const nonceBytes = 12
/** Size of the derived-key cache. Each manager start adds a salt, but the records on disk use only a few. */
const keysRetained = 256

/** What sealing adds to a record. */
export const sealedExtraBytes = headBytes + tagBytes

/** Binds records to a cluster. Records from another cluster or with another purpose fail to open. */
export interface RecordSealing {
  readonly cluster: string
  /** The cluster's master key for data at rest, which only managers have. */
  readonly dataKey: Uint8Array
}

export type RecordPurpose = 'raft log' | 'snapshots' | 'tables'

/** False for plaintext records written before sealing was introduced. */
export function isSealed(bytes: Uint8Array): boolean {
  return bytes[0] === sealMark
}

/** A key for one use of the data key. @see RFC 5869 */
export function deriveKey({ dataKey, cluster }: RecordSealing, use: string, salt: Uint8Array): KeyObject {
  return createSecretKey(Buffer.from(hkdfSync('sha256', dataKey, salt, `skein ${use} of ${cluster}`, sealKeyBytes)))
}

export class RecordSealer {
  readonly #purpose: RecordPurpose
  readonly #sealing: RecordSealing
  readonly #salt: Uint8Array
  readonly #key: KeyObject
  readonly #slab = new Slab()
  #counter = 0
  /** LRU cache of keys by salt, most recently used last. */
  readonly #keys = new Map<string, KeyObject>()
  #last: { readonly salt: Uint8Array; readonly key: KeyObject } | undefined

  /** @param salt 16 unique bytes. Two sealers with the same salt would repeat nonces. */
  constructor(purpose: RecordPurpose, sealing: RecordSealing, salt: Uint8Array = randomBytes(saltBytes)) {
    assert(salt.length === saltBytes, 'a salt has 16 bytes')
    this.#purpose = purpose
    this.#sealing = sealing
    this.#salt = salt
    this.#key = deriveKey(sealing, purpose, salt)
  }

  /** @param location The record's location, as associated data. `open` needs the same value. Default: empty. */
  seal(plain: Uint8Array, location: Uint8Array = noLocation): Uint8Array {
    const buffer = this.#slab.take(sealedExtraBytes + plain.length)
    buffer[0] = sealMark
    buffer.set(this.#salt, 1)
    writeCounter(buffer, this.#counter++)
    const cipher = createCipheriv(algorithm, this.#key, nonceOf(buffer))
    if (location.length > 0) cipher.setAAD(location)
    buffer.set(cipher.update(plain), headBytes)
    cipher.final() // GCM holds no bytes back
    buffer.set(cipher.getAuthTag(), headBytes + plain.length)
    return buffer
  }

  /**
   * @param what Describes the record in the error message.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT if the record is damaged, or the location, purpose or key is wrong
   */
  open(sealed: Uint8Array, what: string, location: Uint8Array = noLocation): Uint8Array {
    if (sealed.length < sealedExtraBytes || !isSealed(sealed)) throw corrupt(what, 'it is cut short')
    const key = this.#keyFor(sealed)
    const tagAt = sealed.length - tagBytes
    try {
      const decipher = createDecipheriv(algorithm, key, nonceOf(sealed), fullTag)
      if (location.length > 0) decipher.setAAD(location)
      decipher.setAuthTag(sealed.subarray(tagAt))
      const plain = decipher.update(sealed.subarray(headBytes, tagAt))
      decipher.final() // checks the tag; GCM holds no bytes back
      return plain
    } catch (cause) {
      throw corrupt(what, 'it is damaged, or was encrypted with another data key than that in keys.json', cause)
    }
  }

  #keyFor(sealed: Uint8Array): KeyObject {
    if (this.#last !== undefined && hasSalt(sealed, this.#last.salt)) return this.#last.key
    const salt = Buffer.from(sealed.subarray(1, 1 + saltBytes))
    const name = salt.toString('latin1')
    const key = this.#keys.get(name) ?? deriveKey(this.#sealing, this.#purpose, salt)
    this.#last = { salt, key }
    this.#keys.delete(name)
    this.#keys.set(name, key)
    const [oldest] = this.#keys.keys()
    if (this.#keys.size > keysRetained && oldest !== undefined) this.#keys.delete(oldest)
    return key
  }
}

const noLocation = new Uint8Array(0)
const fullTag = { authTagLength: tagBytes }
const nonce = new Uint8Array(new ArrayBuffer(nonceBytes))

function writeCounter(head: Buffer, count: number): void {
  head.writeUInt32BE(Math.floor(count / 2 ** 32), 1 + saltBytes)
  head.writeUInt32BE(count % 2 ** 32, 1 + saltBytes + 4)
}

/** Valid until the next call. A cipher copies its nonce. */
function nonceOf(sealed: Uint8Array): Uint8Array {
  for (let at = 1; at <= counterBytes; at++) nonce[nonceBytes - at] = sealed[headBytes - at] as number
  return nonce
}

function hasSalt(sealed: Uint8Array, salt: Uint8Array): boolean {
  for (let at = 0; at < saltBytes; at++) if (sealed[1 + at] !== salt[at]) return false
  return true
}

function corrupt(what: string, reason: string, cause?: unknown): SkeinError<'ERR_SKEIN_CORRUPT'> {
  const message = `${what} cannot be opened: ${reason}; restore the directory whole from one copy, or remove it and join again as a new node`
  return new SkeinError('ERR_SKEIN_CORRUPT', message, { file: what }, { cause })
}

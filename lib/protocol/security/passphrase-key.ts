/** Derives an encryption key from a passphrase, for files that leave the host, such as backups. Source: scrypt after RFC 7914. */
import { randomBytes, scrypt } from 'node:crypto'
import { SkeinError } from '../../base/errors.js'
import { sealKeyBytes } from './seal.js'

export interface PassphraseKey {
  /** The salt is not secret and is stored with the ciphertext. */
  readonly salt: Uint8Array
  readonly key: Uint8Array
}

export const passphraseSaltBytes = 16
/**
 * Each guess costs half a second and 128 MiB, four times as much as in `key-store`. A peer's keys are read at every start and
 * stay on one host, whereas a backup is copied around and kept for years.
 */
const cost = { N: 2 ** 17, r: 8, p: 1, maxmem: 192 * 1024 * 1024 }

/** @param salt Default: a new one. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (no passphrase, or an empty one) */
export async function keyFromPassphrase(
  passphrase: string,
  salt: Uint8Array = randomBytes(passphraseSaltBytes),
): Promise<PassphraseKey> {
  if (typeof passphrase !== 'string' || passphrase === '') {
    const message = 'passphrase: expected a text that is not empty; it is what opens the backup'
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'passphrase' })
  }
  return await new Promise((resolve, reject) =>
    scrypt(passphrase, salt, sealKeyBytes, cost, (error, key) => (error === null ? resolve({ salt, key }) : reject(error))),
  )
}

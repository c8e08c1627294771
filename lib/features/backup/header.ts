/**
 * The backup header: one line of text, so that `head -n 1` identifies the file.
 *
 *     skein backup FORMAT CRC32 {"release":…,"level":…,"cluster":…,"created":…,"index":…,"salt":…}
 *
 * The line is padded with spaces to 512 bytes, newline included. The header is not encrypted, but every piece authenticates it.
 */
import { crc32 } from 'node:zlib'
import { assert } from '../../base/assert.js'
import { releaseLevel } from '../../base/version.js'
import { natural, object, read, string } from '../../base/wire/decode.js'
import { damagedBackupError, notABackup, ofNewerRelease, truncatedBackupError } from './faults.js'

export const headBytes = 512
const title = 'skein backup '
const formatVersion = 1

export interface BackupHeader {
  /** Release of the manager that wrote the backup. */
  readonly release: string
  /** The cluster's feature level. A release that does not support it cannot read the rows. */
  readonly level: number
  readonly cluster: string
  /** ISO 8601, by the clock of the manager that wrote it. */
  readonly created: string
  /** Raft index of the last entry included in the backup. */
  readonly index: number
  /** Salt for deriving the key from the passphrase, in base64. */
  readonly salt: string
}

const readHeadFields = object({ release: string, level: natural, cluster: string, created: string, index: natural, salt: string })

export function writeHead({ release, level, cluster, created, index, salt }: BackupHeader): Uint8Array {
  const json = JSON.stringify({ release, level, cluster, created, index, salt })
  const line = `${title}${formatVersion} ${checksum(json)} ${json}`
  assert(Buffer.byteLength(line) < headBytes, 'the head of a backup has room for its facts')
  return Buffer.from(`${line.padEnd(headBytes - 1)}\n`)
}

/**
 * @param bytes the first `headBytes` of the file, or all there are
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (not a backup), ERR_SKEIN_PRECONDITION (of a newer release), ERR_SKEIN_CORRUPT
 */
export function readHead(bytes: Uint8Array, file: string): BackupHeader {
  const line = Buffer.from(bytes).toString('utf8')
  if (!line.startsWith(title.slice(0, line.length))) throw notABackup(file)
  const format = /^skein backup (\d{1,9}) /.exec(line)?.[1]
  if (format !== undefined && Number(format) > formatVersion) throw ofNewerRelease(file, undefined)
  if (bytes.length < headBytes) throw truncatedBackupError(file, bytes.length)
  const [, crc, json] = /^skein backup \d+ ([0-9a-f]{8}) (\{.*\}) *\n$/.exec(line) ?? []
  if (json === undefined || crc !== checksum(json)) throw damagedBackupError(file, 0)
  const head = parseHeadJson(json, file)
  if (head.level > releaseLevel) throw ofNewerRelease(file, head.release)
  return head
}

function parseHeadJson(text: string, file: string): BackupHeader {
  try {
    return read(readHeadFields, JSON.parse(text), 'the head of the backup')
  } catch (cause) {
    throw damagedBackupError(file, 0, cause)
  }
}

export function checksum(text: string): string {
  return crc32(text).toString(16).padStart(8, '0')
}

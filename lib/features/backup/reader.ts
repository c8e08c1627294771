/**
 * Decodes a backup file into the rows of the cluster state. After its header, the file consists of encrypted pieces. Each holds a
 * batch of rows, or a part of a stored image or file, which is passed to `onCopy`. Pure.
 */

import { isSkeinError } from '../../base/errors.js'
import { decode } from '../../base/wire/codec.js'
import { array, badMessage, bytes, object, string } from '../../base/wire/decode.js'
import { unpackRow } from '../../protocol/store/row-codec.js'
import type { StoreRow } from '../../protocol/store/rows.js'
import { damagedBackupError } from './faults.js'
import { headBytes } from './header.js'
import { BackupPieceReader } from './pieces.js'
import type { CopyPart } from './writer.js'

const piecesMaxBytes = 8 * 1024 * 1024
const rowBytesMax = 4 * 1024 * 1024

export class BackupReader {
  readonly #pieces: BackupPieceReader
  readonly #file: string
  readonly #onCopy: ((part: CopyPart) => void) | undefined

  /**
   * @param head the file's first `headBytes`, as they are
   * @param file for messages
   */
  constructor(key: Uint8Array, head: Uint8Array, file: string, onCopy?: (part: CopyPart) => void) {
    this.#onCopy = onCopy
    this.#pieces = new BackupPieceReader(key, head, file)
    this.#file = file
  }

  /**
   * Takes the bytes after the header, in chunks of any size.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_LOCKED (wrong passphrase)
   */
  *push(chunk: Uint8Array): Generator<StoreRow> {
    for (const piece of this.#pieces.push(chunk)) if (piece.length > 0) yield* this.#rowsIn(piece)
  }

  /** @throws {SkeinError} ERR_SKEIN_CORRUPT when the backup is truncated */
  finish(): void {
    this.#pieces.finish()
  }

  /** The piece is authenticated, so decoding fails only if a release changed the row format without raising the feature level. */
  #rowsIn(piece: Uint8Array): readonly StoreRow[] {
    try {
      const value = decode(piece, piecesMaxBytes)
      if (!Array.isArray(value)) this.#onCopy?.(readCopy(value))
      const packed = Array.isArray(value) ? array(bytes)(value, 'rows') : []
      return packed.map((each, at) => unpackRow(decode(each, rowBytesMax), `rows[${at}]`))
    } catch (error) {
      throw isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE') ? damagedBackupError(this.#file, headBytes, error) : error
    }
  }
}

function readCopy(value: unknown): CopyPart {
  const part = object({ file: string, data: bytes })(value, 'copy')
  // The name becomes a path.
  if (!/^[0-9a-f]{64}$/.test(part.file)) throw badMessage('copy.file', 'a hash', part.file)
  return part
}

/**
 * What follows a backup's head: sealed pieces.
 *
 *     u32 length of the rest | u32 CRC32 of the rest | u8 0 or, for the last piece, 1 | sealed bytes
 *
 * The checksum tells damage from a wrong passphrase. The seal (AES-256-GCM) covers the head, the piece's number and whether it is the last one,
 * so pieces cannot be left out, exchanged, or taken from another backup. Piece 0 is empty: it only says whether the key is right.
 */
import { crc32 } from 'node:zlib'
import { concatBytes } from '../../base/bytes.js'
import { seal, unseal } from '../../protocol/security/index.js'
import { damagedBackupError, truncatedBackupError, wrongPassphraseError } from './faults.js'
import { headBytes } from './header.js'

const frameBytes = 8
const endFlag = 1
/** Exceeds the largest row plus the rows batched before it. A corrupt length must not make the reader wait for gigabytes. */
const pieceBytesMax = 8 * 1024 * 1024

export class BackupPieceWriter {
  readonly #key: Uint8Array
  readonly #head: string
  #number = 0

  constructor(key: Uint8Array, head: Uint8Array) {
    this.#key = key
    this.#head = textOf(head)
  }

  write(plain: Uint8Array, position: 'more follow' | 'last'): Uint8Array {
    const flag = position === 'last' ? endFlag : 0
    const rest = concatBytes([Uint8Array.of(flag), seal(this.#key, purposeOf(this.#head, this.#number++, flag), plain)])
    const frame = Buffer.alloc(frameBytes)
    frame.writeUInt32BE(rest.length)
    frame.writeUInt32BE(crc32(rest), 4)
    return concatBytes([frame, rest])
  }
}

export function isLastPiece(piece: Uint8Array): boolean {
  return piece[frameBytes] === endFlag
}

export class BackupPieceReader {
  readonly #key: Uint8Array
  readonly #head: string
  readonly #file: string
  #pending: Uint8Array = new Uint8Array()
  #number = 0
  /** Where in the file the next piece begins. */
  #offset = headBytes
  #isOver = false

  constructor(key: Uint8Array, head: Uint8Array, file: string) {
    this.#key = key
    this.#head = textOf(head)
    this.#file = file
  }

  /**
   * Yields the decrypted pieces that this chunk completes.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_LOCKED (wrong passphrase)
   */
  *push(chunk: Uint8Array): Generator<Uint8Array> {
    const bytes = concatBytes([this.#pending, chunk])
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    let at = 0
    while (at + frameBytes <= bytes.length && !this.#isOver) {
      const length = view.getUint32(at)
      if (length > pieceBytesMax) throw damagedBackupError(this.#file, this.#offset)
      const end = at + frameBytes + length
      if (end > bytes.length) break
      const rest = bytes.subarray(at + frameBytes, end)
      if (crc32(rest) !== view.getUint32(at + 4)) throw damagedBackupError(this.#file, this.#offset)
      const plain = this.#open(rest)
      this.#offset += end - at
      at = end
      yield plain
    }
    this.#pending = bytes.subarray(at)
    if (this.#isOver && at < bytes.length) throw damagedBackupError(this.#file, this.#offset)
  }

  /** Call at the end of the file. @throws {SkeinError} ERR_SKEIN_CORRUPT when the last piece is missing */
  finish(): void {
    if (!this.#isOver) throw truncatedBackupError(this.#file, this.#offset + this.#pending.length)
  }

  #open(rest: Uint8Array): Uint8Array {
    const flag = rest[0] ?? 0
    try {
      const plain = unseal(this.#key, purposeOf(this.#head, this.#number, flag), rest.subarray(1))
      this.#number++
      this.#isOver = flag === endFlag
      return plain
    } catch (cause) {
      throw this.#number === 0 ? wrongPassphraseError(this.#file) : damagedBackupError(this.#file, this.#offset, cause)
    }
  }
}

function textOf(head: Uint8Array): string {
  return Buffer.from(head).toString('utf8')
}

/** The associated data that the encryption authenticates. It ties a piece to its position and its backup. */
function purposeOf(head: string, number: number, flag: number): string {
  return `piece ${number}/${flag} of ${head}`
}

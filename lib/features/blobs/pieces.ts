/**
 * The stored format of a blob (an image layer or uploaded files): a sequence of separately encrypted ("sealed") pieces. A reader
 * can start at any piece, and detects corruption as soon as it reaches the damaged one. Pure.
 */
import { SkeinError } from '../../base/errors.js'
import { seal, unseal } from '../../protocol/security/index.js'

/** Part of the stored format. */
export const pieceBytes = 256 * 1024
/** The nonce and the tag. */
const sealBytes = 28

export interface BlobEncryption {
  readonly digest: string
  readonly sizeBytes: number
  readonly key: Uint8Array
}

/** An empty blob has one empty piece. */
export function pieceCountOf(sizeBytes: number): number {
  return Math.max(1, Math.ceil(sizeBytes / pieceBytes))
}

export function sealedSizeOf(sizeBytes: number): number {
  return sizeBytes + sealBytes * pieceCountOf(sizeBytes)
}

export function sealedOffsetOf(index: number): number {
  return index * (pieceBytes + sealBytes)
}

export function sealPiece({ digest, key }: BlobEncryption, index: number, plain: Uint8Array): Uint8Array {
  return seal(key, purposeOf(digest, index), plain)
}

/**
 * Yields the pieces from `first` to the last.
 * @param chunks The stored bytes from that piece on, cut in any way.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT if a piece is damaged, or the bytes end early
 */
export async function* openPieces(
  { digest, sizeBytes, key }: BlobEncryption,
  first: number,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly sealed: Uint8Array; readonly plain: Uint8Array }> {
  const count = pieceCountOf(sizeBytes)
  let [index, bufferedBytes] = [first, 0]
  let buffered: Uint8Array[] = []
  if (index === count) return
  for await (let chunk of chunks) {
    while (chunk.length > 0) {
      const lackingBytes = Math.min(pieceBytes, sizeBytes - index * pieceBytes) + sealBytes - bufferedBytes
      buffered.push(chunk.subarray(0, lackingBytes))
      if (chunk.length < lackingBytes) {
        bufferedBytes += chunk.length
        break
      }
      chunk = chunk.subarray(lackingBytes)
      const sealed = buffered.length === 1 ? (buffered[0] as Uint8Array) : Buffer.concat(buffered)
      yield { sealed, plain: decryptPiece(key, digest, index, sealed) }
      if (++index === count) return
      buffered = []
      bufferedBytes = 0
    }
  }
  throw damaged(digest, index)
}

function decryptPiece(key: Uint8Array, digest: string, index: number, sealed: Uint8Array): Uint8Array {
  try {
    return unseal(key, purposeOf(digest, index), sealed)
  } catch (cause) {
    throw damaged(digest, index, cause)
  }
}

function damaged(file: string, index: number, cause?: unknown): SkeinError {
  const offset = sealedOffsetOf(index)
  return new SkeinError('ERR_SKEIN_CORRUPT', `its copy is damaged from byte ${offset} on`, { file, offset }, { cause })
}

/** The associated data that the encryption authenticates. It ties a piece to its position and its blob. */
function purposeOf(digest: string, index: number): string {
  return `piece ${index} of ${digest}`
}

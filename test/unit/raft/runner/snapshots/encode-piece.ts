/**
 * Builds the request that carries one piece of a Raft snapshot file, as the sender does. `digest` identifies the file, and
 * `offset` is the piece's position in it. `sealPiece` writes them and a checksum into the request's header.
 */
import { allocatePiece, pieceOf, sealPiece } from '../../../../../lib/raft/runner/snapshots/piece-codec.js'
import type { SnapshotDigest } from '../../../../../lib/raft/wal/snapshot-reader.js'

export function encodePiece(digest: SnapshotDigest, offset: number, piece: Uint8Array): Buffer {
  const request = allocatePiece(piece.length)
  pieceOf(request).set(piece)
  return sealPiece(request, digest, offset)
}

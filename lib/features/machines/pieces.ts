/**
 * The format of a checkpoint, which is a stored snapshot of an app's state machine. It is a sequence of chunks, each prefixed
 * with its length in four bytes, split into fixed-size pieces regardless of chunk boundaries. The first chunk holds recent
 * command results, and the others come from the app's `snapshot`. Pure.
 */

/** A piece is one log entry. Larger pieces delay the cluster's other writes; smaller pieces need more syncs. */
export const pieceBytes = 256 * 1024
export const lengthBytes = 4

export class CheckpointPieceWriter {
  readonly #pieces: Buffer[] = []
  sizeBytes = 0

  /** Copies the chunk, so that the app may reuse its buffer. */
  add(chunk: Uint8Array): void {
    const length = Buffer.allocUnsafe(lengthBytes)
    length.writeUInt32BE(chunk.length)
    this.#write(length)
    this.#write(chunk)
  }

  finish(): readonly Uint8Array[] {
    return this.#pieces.map((piece, number) => piece.subarray(0, this.sizeBytes - number * pieceBytes))
  }

  #write(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length;) {
      const at = this.sizeBytes % pieceBytes
      if (at === 0) this.#pieces.push(Buffer.allocUnsafe(pieceBytes))
      const part = bytes.subarray(from, from + pieceBytes - at)
      this.#pieces.at(-1)?.set(part, at)
      from += part.length
      this.sizeBytes += part.length
    }
  }
}

/** Yields each chunk in a buffer of its own. */
export function* chunksOf(pieces: readonly Uint8Array[]): Generator<Buffer> {
  let [number, at] = [0, 0]
  const take = (count: number): Buffer => {
    const bytes = Buffer.alloc(count)
    for (let filled = 0; filled < count;) {
      const piece = pieces[number] as Uint8Array
      const part = piece.subarray(at, at + count - filled)
      bytes.set(part, filled)
      filled += part.length
      at += part.length
      if (at === piece.length) [number, at] = [number + 1, 0]
    }
    return bytes
  }
  while (number < pieces.length) yield take(take(lengthBytes).readUInt32BE())
}

/** Passes a tar archive on unchanged, and fails unless it is whole. Other readers accept one that is cut between two entries. */
import { damagedArchiveError, type ReadEntry, readTar } from '../tar-reader.js'

/** Bounds the headers of one entry, and the zeros after the last one. */
const bufferedBytesMax = 8 * 1024 ** 2

/**
 * @param check Sees each entry before its header is passed on, and may throw.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export async function* checkedTar(
  chunks: AsyncIterable<Uint8Array>,
  check?: (entry: ReadEntry) => void,
): AsyncGenerator<Uint8Array, void> {
  const buffered: Uint8Array[] = []
  let bufferedBytes = 0
  /** Releases all buffered chunks but the newest. `readTar` asks for a chunk only when it has checked all earlier ones. */
  function* checked(): Generator<Uint8Array> {
    for (const chunk of buffered.splice(0, buffered.length - 1)) {
      bufferedBytes -= chunk.length
      yield chunk
    }
  }
  async function* holding(): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      if (bufferedBytes > bufferedBytesMax) throw damagedArchiveError('it has too much data outside its files')
      buffered.push(chunk)
      bufferedBytes += chunk.length
      yield chunk
    }
  }
  for await (const entry of readTar(holding())) {
    check?.(entry)
    yield* checked()
    for await (const _part of entry.content) yield* checked()
  }
  yield* buffered
}

/**
 * The SHA-256 checksum of a volume export. It is an extra block after the end of the tar archive, which other tar readers ignore.
 * A comment in the first header announces it, so that a truncated archive is noticed too.
 */
import { createHash, type Hash } from 'node:crypto'
import { blockBytes } from './tar.js'
import { damagedArchiveError } from './tar-reader.js'

export const checksumComment = 'the last block holds the skein-sha256 of all others'
/** The first extended header and its records. */
const headBytes = 2 * blockBytes

export function newChecksum(): Hash {
  return createHash('sha256')
}

export function checksumBlockOf(hash: Hash): Buffer {
  const block = Buffer.alloc(blockBytes)
  block.write(`skein-sha256 ${hash.digest('hex')}\n`)
  return block
}

/**
 * Yields the archive without its checksum. An archive that announces none passes unchanged.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, after the last chunk
 */
export async function* verifyTarChecksum(archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const hash = newChecksum()
  let buffered = Buffer.alloc(0)
  let isAnnounced: boolean | undefined
  for await (const chunk of archive) {
    buffered = Buffer.concat([buffered, chunk])
    if (buffered.length < headBytes) continue
    isAnnounced ??= announcesChecksum(buffered)
    const passed = buffered.subarray(0, -blockBytes)
    buffered = buffered.subarray(-blockBytes)
    if (isAnnounced) hash.update(passed)
    yield passed
  }
  if (!isAnnounced) return yield buffered
  const rest = buffered.subarray(0, -blockBytes)
  yield rest
  if (!checksumBlockOf(hash.update(rest)).equals(buffered.subarray(-blockBytes)))
    throw damagedArchiveError(
      'it ends too early, or does not match its checksum; to import a changed export, unpack it and pack it again',
    )
}

function announcesChecksum(start: Buffer): boolean {
  return start.toString('latin1', 156, 157) === 'x' && start.subarray(blockBytes, headBytes).includes(checksumComment)
}

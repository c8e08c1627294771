/**
 * A snapshot being received, possibly across restarts. It stays a partial file until it is complete, durable and verified. Raft
 * does not depend on it yet, so a disk error discards the file without stopping the peer.
 */
import { isSkeinError } from '../../base/errors.js'
import type { WalFile, WalFiles } from './files.js'
import { corruptFileError, storageFailure } from './recover.js'
import { type SnapshotDigest, SnapshotReader } from './snapshot-reader.js'

/** Bytes written between syncs. One large sync at the end would delay the log's syncs. */
export const syncEveryBytes = 4 * 1024 * 1024
const failureAdvice = 'The snapshot that came in is dropped, and asked for again. Check the disk'

export class PartialSnapshot {
  /** The index, term, size and checksum that the sender announced. The finished file must match them. */
  readonly digest: SnapshotDigest
  readonly #path: string
  readonly #file: WalFile
  readonly #reader: SnapshotReader
  #sizeBytes = 0
  #unsyncedBytes = 0
  /** Whether the end record, which closes a snapshot file, has been read and verified. */
  #end: 'open' | 'found' = 'open'

  private constructor(digest: SnapshotDigest, path: string, file: WalFile) {
    this.digest = digest
    this.#path = path
    this.#file = file
    this.#reader = SnapshotReader.of(file, path, digest)
  }

  /** @throws {SkeinError} ERR_SKEIN_STORAGE */
  static async create(files: WalFiles, path: string, digest: SnapshotDigest): Promise<PartialSnapshot> {
    try {
      return new PartialSnapshot(digest, path, await files.create(path))
    } catch (error) {
      throw storageFailure(path, error, failureAdvice)
    }
  }

  /**
   * Resumes a file from before a restart. Keeps the valid records and truncates the rest.
   * @throws {SkeinError} ERR_SKEIN_STORAGE
   */
  static async resume(files: WalFiles, path: string, digest: SnapshotDigest): Promise<PartialSnapshot> {
    let partial: PartialSnapshot
    try {
      partial = new PartialSnapshot(digest, path, await files.open(path))
      partial.#sizeBytes = Math.min(await partial.#file.size(), digest.sizeBytes)
    } catch (error) {
      throw storageFailure(path, error, failureAdvice)
    }
    try {
      await partial.#verify()
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_CORRUPT')) throw error // corruption is expected after a power failure
    }
    await partial.#withStorageErrors(() => partial.#file.truncate(partial.#reader.offset))
    partial.#sizeBytes = partial.#reader.offset
    partial.#reader.wasCut()
    return partial
  }

  /** Bytes received so far, which is also the next offset needed. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /**
   * Appends bytes, syncing and verifying every `syncEveryBytes`.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_CORRUPT. The caller must then drop the file.
   */
  async append(bytes: Uint8Array): Promise<void> {
    await this.#withStorageErrors(() => this.#file.write(bytes, this.#sizeBytes))
    this.#sizeBytes += bytes.length
    this.#unsyncedBytes += bytes.length
    if (this.#unsyncedBytes < syncEveryBytes) return
    await this.#withStorageErrors(() => this.#file.sync())
    this.#unsyncedBytes = 0
    await this.#verify()
  }

  /**
   * Syncs, verifies and closes the complete file.
   * @throws as `append`
   */
  async finish(): Promise<void> {
    await this.#withStorageErrors(() => this.#file.sync())
    await this.#verify()
    if (this.#end !== 'found') throw corruptFileError(this.#path, this.#reader.offset, 'the snapshot that came in has no end')
    await this.#withStorageErrors(() => this.#file.close())
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  /** Verifies the complete records that have not been read yet. */
  async #verify(): Promise<void> {
    for (;;) {
      const part = await this.#reader.next(this.#sizeBytes)
      if (part === undefined) return
      if (part.type !== 'end') continue
      const { crc, sizeBytes } = this.digest
      if (part.crc !== crc || this.#reader.offset !== sizeBytes) {
        throw corruptFileError(this.#path, this.#reader.offset, 'the snapshot that came in is not the one that was announced')
      }
      this.#end = 'found'
      return
    }
  }

  async #withStorageErrors<T>(action: () => Promise<T>): Promise<T> {
    try {
      return await action()
    } catch (error) {
      throw storageFailure(this.#path, error, failureAdvice)
    }
  }
}

import { open } from 'node:fs/promises'
import { PermanentMirrorError } from './changes.js'
import { diskSpaceAt, rootOrParent } from './disk-space.js'
import { lstatIn } from './remove-tree.js'
import { bytesOf, syncFileSystem } from './walk.js'

const mebibyte = 1024 * 1024
const checkEveryBytes = 2 * mebibyte
/** Syncing begins in the background while data still arrives, so that little is left to sync at the end. */
const flushEveryBytes = 64 * mebibyte
/** Above this, one sync of the file system is quicker than one for each file. Below it, the pass does not wait for others' data. */
const singleSyncsMax = 500
const syncsAtOnce = 16

export class ReceiverDisk {
  readonly #roots: readonly string[]
  /** Paths with one character for each byte. */
  readonly #unsynced = new Set<string>()
  #uncheckedBytes = 0
  #unflushedBytes = 0
  #flushing: Promise<void> | undefined
  #flushError: unknown

  constructor(roots: readonly string[]) {
    this.#roots = roots
  }

  /**
   * Checks that the disk of at least one of `paths` has `bytes` free beyond its reserve.
   * @throws {PermanentMirrorError}
   */
  demand(bytes: number, paths = this.#roots.map(rootOrParent)): void {
    const free = paths.map((path) => Math.max(0, diskSpaceAt(path).freeBytes))
    if (bytes <= Math.max(...free)) return
    const [needed, left] = [Math.ceil(bytes / mebibyte), Math.floor(Math.max(...free) / mebibyte)]
    // Managers recognise "the disk is full"; see `model/legacy-text/transfer`, which the mover cannot import.
    throw new PermanentMirrorError(
      `the disk is full: ${needed} MiB more are needed, and ${left} MiB can be used; free some space there`,
    )
  }

  /** Marks a path as needing a sync. */
  touched(path: string): void {
    this.#unsynced.add(path)
  }

  forget(path: string): void {
    this.#unsynced.delete(path)
  }

  /** @throws {PermanentMirrorError} */
  beforeWrite(path: string, bytes: number): void {
    this.#uncheckedBytes += bytes
    this.#unflushedBytes += bytes
    if (this.#uncheckedBytes >= checkEveryBytes) {
      this.demand(this.#uncheckedBytes, [bytesOf(path)])
      this.#uncheckedBytes = 0
    }
    if (this.#unflushedBytes < flushEveryBytes || this.#flushing !== undefined) return
    this.#unflushedBytes = 0
    // The kernel reports a failed write only once.
    this.#flushing = syncEach([...this.#unsynced].slice(-singleSyncsMax))
      .catch((error: unknown) => {
        this.#flushError = error
      })
      .then(() => {
        this.#flushing = undefined
      })
  }

  async sync(): Promise<void> {
    await this.#flushing
    if (this.#flushError !== undefined) throw this.#flushError
    const isSynced = this.#unsynced.size > singleSyncsMax && this.#roots.every(syncFileSystem)
    if (!isSynced) await syncEach([...this.#unsynced])
    this.#unsynced.clear()
  }
}

async function syncEach(paths: string[]): Promise<void> {
  const work = async (): Promise<void> => {
    for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
      // Opening a link or a pipe would follow it or block. Their directories are synced instead.
      const stats = lstatIn(path)
      if (!stats?.isFile() && !stats?.isDirectory()) continue
      const file = await open(bytesOf(path), 'r').catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') throw error
      })
      await file?.sync().finally(() => file.close())
    }
  }
  await Promise.all(Array.from({ length: syncsAtOnce }, work))
}

/**
 * Disk handling at the receiving end of a volume transfer: keeps the disk from running full, and syncs what was written. It runs
 * in the mover, the helper container that mounts the volumes or paths being copied (the roots).
 */
import { lstatSync, readdirSync, rmdirSync, statfsSync, unlinkSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { PermanentMirrorError } from './changes.js'
import { bytesOf, syncFileSystem, walkTrees } from './walk.js'

const mebibyte = 1024 * 1024
/** The disk may also hold the peer's log and other tasks' data. This much stays free, or a twentieth of a small disk. */
const reserveBytes = 256 * mebibyte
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

  /** Called before each write. @throws {PermanentMirrorError} */
  writes(path: string, bytes: number): void {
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

/**
 * Measures the size of each root and the free space on its disk. The container's own `/` is on the engine's disk.
 * @param nestedMounts The volumes that are mounted inside a root, by path.
 */
export function surveyDisk(roots: readonly string[], nestedMounts: ReadonlyMap<string, string>) {
  const places = roots.map((root) => (rootOrParent(root) === root ? { usedBytes: 0, disk: diskSpaceAt(root) } : null))
  for (const { entry, stats } of walkTrees(roots, nestedMounts)) {
    const location = places[Number.parseInt(entry.path, 10)]
    if (location && entry.type !== 'hard-link') location.usedBytes += Number(stats.blocks) * 512
  }
  return { places, engineDisk: diskSpaceAt('/') }
}

function diskSpaceAt(path: string | Buffer) {
  const { bavail, blocks, bsize } = statfsSync(path)
  return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize - reserveOf(blocks * bsize) }
}

export function reserveOf(sizeBytes: number): number {
  return Math.min(reserveBytes, sizeBytes / 20)
}

function rootOrParent(root: string): string | Buffer {
  return lstatSync(root, { throwIfNoEntry: false }) === undefined ? dirname(root) : root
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

export function lstatIn(path: string) {
  try {
    return lstatSync(bytesOf(path), { bigint: true, throwIfNoEntry: false })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR') return undefined
    throw error
  }
}

/** Follows no link. A mount point is emptied and stays. */
export function removeTree(path: string): void {
  const stats = lstatIn(path)
  if (stats === undefined) return
  const at = bytesOf(path)
  const isDirectory = stats.isDirectory()
  for (const name of isDirectory ? readdirSync(at, 'latin1') : []) removeTree(`${path}/${name}`)
  try {
    if (isDirectory) rmdirSync(at)
    else unlinkSync(at)
  } catch (error) {
    if (!isDirectory || (error as NodeJS.ErrnoException).code !== 'EBUSY') throw error
  }
}

/**
 * A ballast file in the peer's data directory. It is written when the disk gets low, and deleted when the disk is nearly full, so
 * that the Raft log still has space if a container fills the disk before it can be stopped. `floorOf` is the space that tenants'
 * containers must leave free.
 */
import { randomBytes } from 'node:crypto'
import { statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { mkdir, rm, writeFile } from '../../../../base/storage/queued-files.js'
import { freeBytesMin } from '../engine-watch.js'
import { type DiskSpace, floorOf, hasAmpleSpace } from './rules.js'

const mebibyte = 1024 ** 2
/** The size of one segment of the Raft log. It is also enough for the engine to start a container that cleans up. */
const reserveBytesMax = 64 * mebibyte

/** Undefined if the peer cannot see the path. */
export async function diskSpaceAt(path: string): Promise<DiskSpace | undefined> {
  const disk = await statfs(path).catch(() => undefined)
  return disk?.blocks ? { freeBytes: disk.bavail * disk.bsize, totalBytes: disk.blocks * disk.bsize } : undefined
}

export class DiskReserve {
  readonly #dir: string
  #isTaken = false

  constructor(dir: string) {
    this.#dir = dir
  }

  /** Takes the space once the disk is getting low. Never rejects. */
  async take(): Promise<void> {
    if (this.#isTaken) return
    await mkdir(this.#dir, { recursive: true, mode: 0o700 }).catch(() => undefined) // then it has no room below
    const space = await diskSpaceAt(this.#dir)
    if (space === undefined || hasAmpleSpace(space) || space.freeBytes < 2 * floorOf(space) + reserveBytesMax) return
    this.#isTaken = true
    // Use random bytes, because zeros would take no space on a compressing file system.
    const blocks = new Array<Buffer>(Math.floor(Math.min(reserveBytesMax, floorOf(space)) / mebibyte)).fill(randomBytes(mebibyte))
    await writeFile(join(this.#dir, 'reserve'), blocks).catch(() => undefined) // a part is a reserve too
  }

  /**
   * Deletes the file if the disk is nearly full. Call this only after the containers that fill it were killed, or they would take
   * the space. Never rejects.
   */
  async releaseIfNeeded(): Promise<void> {
    const space = await diskSpaceAt(this.#dir)
    if (space !== undefined && space.freeBytes < Math.min(freeBytesMin, floorOf(space))) await this.release()
  }

  async release(): Promise<void> {
    this.#isTaken = false
    await rm(join(this.#dir, 'reserve'), { force: true }).catch(() => undefined) // the next look tries again
  }
}

/** A file in the peer's directory that holds room for the log, in case a writer fills the disk before it can be stopped. */
import { randomBytes } from 'node:crypto'
import { mkdir, rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { freeBytesMin } from '../engine-watch.js'
import { floorOf, isRoomy, type Room } from './rules.js'

const mebibyte = 1024 ** 2
/** One segment of the log. It is also enough for the engine to start a container that cleans up. */
const reserveBytesMax = 64 * mebibyte

/** Undefined if the peer cannot see the path. */
export async function roomAt(path: string): Promise<Room | undefined> {
  const disk = await statfs(path).catch(() => undefined)
  return disk?.blocks ? { freeBytes: disk.bavail * disk.bsize, totalBytes: disk.blocks * disk.bsize } : undefined
}

export class Reserve {
  readonly #dir: string
  #isTaken = false

  constructor(dir: string) {
    this.#dir = dir
  }

  /** Takes the room once the disk is getting low. Never rejects. */
  async take(): Promise<void> {
    if (this.#isTaken) return
    await mkdir(this.#dir, { recursive: true, mode: 0o700 }).catch(() => undefined) // then it has no room below
    const room = await roomAt(this.#dir)
    if (room === undefined || isRoomy(room) || room.freeBytes < 2 * floorOf(room) + reserveBytesMax) return
    this.#isTaken = true
    // A compressing file system would store no zeros.
    const blocks = new Array<Buffer>(Math.floor(Math.min(reserveBytesMax, floorOf(room)) / mebibyte)).fill(randomBytes(mebibyte))
    await writeFile(join(this.#dir, 'reserve'), blocks).catch(() => undefined) // a part is a reserve too
  }

  /** Call this only after the writers were judged, because a writer that still runs would take the room. Never rejects. */
  async releaseIfNeeded(): Promise<void> {
    const room = await roomAt(this.#dir)
    if (room !== undefined && room.freeBytes < Math.min(freeBytesMin, floorOf(room))) await this.release()
  }

  async release(): Promise<void> {
    this.#isTaken = false
    await rm(join(this.#dir, 'reserve'), { force: true }).catch(() => undefined) // the next look tries again
  }
}

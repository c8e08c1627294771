import { type FileHandle, open } from 'node:fs/promises'
import type { Clock } from '../../base/clock.js'
import { LevelStorage } from '../../base/storage/level-storage.js'
import { MemoryStorage } from '../../base/storage/memory-storage.js'
import type { Storage } from '../../base/storage/storage.js'
import { openWriteQueue, writeQueueOf } from '../../base/storage/write-queue.js'
import { makeRoom } from '../../runtime/agent/retained-logs/archive.js'
import { segmentsOnDisk } from '../../runtime/agent/retained-logs/segments.js'
import { DiskWatch } from '../../runtime/agent/stored/disk-watch.js'
import type { SyncTimes } from '../host/health-meter.js'
import { DirGuard } from './dir-guard.js'
import { ignoreInGit } from './git-ignore.js'
import { afterPredecessor, type PredecessorDeps, setStopping } from './predecessor.js'
import { openStateDir, type StateDir } from './state-dir.js'

/** A peer's storage: a directory with a database, or memory only. */
export class OwnDirectory {
  /** Undefined for an in-memory peer. */
  readonly dir: StateDir | undefined
  readonly storage: Storage
  readonly disk = new DiskWatch()
  readonly #guard: DirGuard | undefined
  readonly #testSyncSeconds = { count: 0, sum: 0 }
  #closeWriteQueue: (() => void) | undefined
  #stopDiskWatch: (() => void) | undefined
  #announced: Promise<void> | undefined

  private constructor(dir: StateDir | undefined, storage: Storage, guard: DirGuard | undefined) {
    this.dir = dir
    this.storage = storage
    this.#guard = guard
  }

  /**
   * @param lost called if the directory is removed or replaced while the peer runs
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_CORRUPT
   */
  static async open(path: string | undefined, deps: PredecessorDeps, lost: (error: unknown) => void): Promise<OwnDirectory> {
    if (path === undefined) return new OwnDirectory(undefined, new MemoryStorage(), undefined)
    const dir = await openStateDir(path)
    await makeRoom(segmentsOnDisk(dir.logs, dir.raft), deps.clock)
    // Opening the database locks the directory, so it must come before any access to state. A damaged database can be emptied: a
    // manager rebuilds its state from the log, and the managers resend a node's tasks.
    const storage = await afterPredecessor(dir, () => LevelStorage.open(dir.db, { whenDamaged: 'empty' }), deps)
    await ignoreInGit(path)
    const guard = await DirGuard.open(path)
    guard?.watch(deps.clock, lost)
    const directory = new OwnDirectory(dir, storage, guard)
    const writes = await openWriteQueue(path)
    directory.#closeWriteQueue = writes.close
    directory.disk.follow(() => writes.queue.currentWrite)
    return directory
  }

  /**
   * Starts watching for a stalled disk, with periodic test writes.
   * @param log A manager's Raft log. Only a manager needs synced writes, so only its test writes are synced.
   */
  watchDisk(clock: Clock, log: () => { readonly writingSinceMs: number | undefined } | undefined): void {
    const { dir } = this
    if (dir === undefined) return
    this.disk.follow(() => log()?.writingSinceMs)
    const sync = async (handle: FileHandle): Promise<void> => {
      if (log() === undefined) return
      const startedMs = clock.now()
      await handle.sync()
      this.#testSyncSeconds.count++
      this.#testSyncSeconds.sum += (clock.now() - startedMs) / 1_000
    }
    const testWrite = () => writeQueueOf(dir.db).run(() => touch(dir.db, sync))
    // Errors are ignored: a write that fails has not stalled.
    this.#stopDiskWatch = this.disk.start(clock, () => testWrite().catch(() => {}))
  }

  /** Adds the syncs of the test writes to those of the log. They are the only measure of an idle manager's disk. */
  withTestSyncs(ofLog: SyncTimes | undefined): SyncTimes | undefined {
    const { count, sum } = this.#testSyncSeconds
    return ofLog && { count: ofLog.count + count, sum: ofLog.sum + sum }
  }

  /**
   * Call before writing a file by path.
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE when the directory is not this peer's any more
   */
  async check(): Promise<void> {
    await this.#guard?.check()
  }

  /** Makes the next peer on this directory wait for `close`. */
  announceStop(): void {
    if (this.dir !== undefined) this.#announced ??= setStopping(this.dir, true)
  }

  async close(): Promise<void> {
    const { dir } = this
    this.#stopDiskWatch?.()
    if (dir !== undefined) await this.#announced?.then(() => setStopping(dir, false))
    this.#announced = undefined
    await this.#guard?.close()
    await this.storage.close().finally(this.#closeWriteQueue)
  }
}

/** A write that needs no free space and leaves no file. */
async function touch(path: string, sync: (handle: FileHandle) => Promise<void>): Promise<void> {
  const handle = await open(path, 'r')
  try {
    const { atime, mtime } = await handle.stat()
    await handle.utimes(atime, mtime)
    await sync(handle)
  } finally {
    await handle.close()
  }
}

import type { Clock } from '../../base/clock.js'
import { LevelStorage, MemoryStorage, type Storage } from '../../storage/index.js'
import { DirGuard } from './dir-guard.js'
import { openStateDir, type StateDir } from './state-dir.js'

/** What a peer keeps, and where: a directory with a database in it, or nothing but memory. */
export class OwnDirectory {
  /** Undefined: in memory. */
  readonly dir: StateDir | undefined
  readonly storage: Storage
  readonly #guard: DirGuard | undefined

  private constructor(dir: StateDir | undefined, storage: Storage, guard: DirGuard | undefined) {
    this.dir = dir
    this.storage = storage
    this.#guard = guard
  }

  /**
   * @param lost told when the directory is gone, or another's, while the peer runs
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_CORRUPT
   */
  static async open(path: string | undefined, clock: Clock, lost: (error: unknown) => void): Promise<OwnDirectory> {
    if (path === undefined) return new OwnDirectory(undefined, new MemoryStorage(), undefined)
    const dir = await openStateDir(path)
    // Opening the database takes the directory's lock: nothing else under it is touched before.
    // What is in it comes again: a manager's from its log, a node's tasks from the managers.
    const storage = await LevelStorage.open(dir.db, { whenDamaged: 'empty' })
    const guard = await DirGuard.open(path)
    guard?.watch(clock, lost)
    return new OwnDirectory(dir, storage, guard)
  }

  /** Before something is written by its name. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE when the directory is not this peer's any more */
  async check(): Promise<void> {
    await this.#guard?.check()
  }

  async close(): Promise<void> {
    await this.#guard?.close()
    await this.storage.close()
  }
}

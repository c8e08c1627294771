import type { Stats } from 'node:fs'
import { type FileHandle, open, stat } from 'node:fs/promises'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'

const lookMs = 2_000

/**
 * Notices that a running peer's directory was removed, or that another stands in its place. Locks and open files do not: they go on where
 * nobody finds them again, while files that are written by name end up among those of the next peer.
 */
export class DirGuard {
  readonly #path: string
  readonly #handle: FileHandle
  readonly #own: Stats
  #isLooking = false
  #cancel: () => void = () => undefined

  private constructor(path: string, handle: FileHandle, own: Stats) {
    this.#path = path
    this.#handle = handle
    this.#own = own
  }

  /** Undefined where the system opens no directories: then nothing is noticed. */
  static async open(path: string): Promise<DirGuard | undefined> {
    // As long as it is open no other directory is given its number.
    const handle = await open(path, 'r').catch(() => undefined)
    return handle && new DirGuard(path, handle, await handle.stat())
  }

  /** @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE when the directory is not the one that was opened */
  async check(): Promise<void> {
    let isGone = false
    try {
      const { dev, ino } = await stat(this.#path)
      if (dev === this.#own.dev && ino === this.#own.ino) return
    } catch (error) {
      // Whatever else a file system says passes, or is said by who reads and writes there.
      if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) return
      isGone = true
    }
    const what = isGone ? 'was removed' : 'was replaced by another'
    const words = `dir ${this.#path}: ${what} while this peer ran. If it was moved, start the peer again from where it is now; else what it kept is gone, and it joins as a new node`
    throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', words, { dir: this.#path })
  }

  /** Tells once, when two looks in a row miss it: for a moment it may be moved, or a link to it made anew. */
  watch(clock: Clock, lost: (error: unknown) => void): void {
    let missed = 0
    const cancel = clock.every(lookMs, () => {
      // A file system that hangs is asked once: each question holds one of the process's few threads for files.
      if (this.#isLooking) return
      this.#isLooking = true
      this.check()
        .then(
          () => {
            missed = 0
          },
          (error: unknown) => {
            if (++missed < 2) return
            cancel()
            lost(error)
          },
        )
        .finally(() => {
          this.#isLooking = false
        })
    })
    this.#cancel = cancel
  }

  async close(): Promise<void> {
    this.#cancel()
    await this.#handle.close()
  }
}

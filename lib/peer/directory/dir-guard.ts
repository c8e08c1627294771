import type { Stats } from 'node:fs'
import { type FileHandle, open, stat } from 'node:fs/promises'
import type { Clock } from '../../base/clock.js'
import { codeOf, SkeinError } from '../../base/errors.js'
import { writeQueueOf } from '../../base/storage/write-queue.js'

const checkIntervalMs = 2_000

/**
 * Detects that a running peer's directory was removed or replaced. Locks and open files would silently keep using the old
 * directory, while files written by path would land in the next peer's directory.
 */
export class DirGuard {
  readonly #path: string
  readonly #handle: FileHandle
  readonly #own: Stats
  #isChecking = false
  #cancel: () => void = () => undefined

  private constructor(path: string, handle: FileHandle, own: Stats) {
    this.#path = path
    this.#handle = handle
    this.#own = own
  }

  /** Undefined on systems that cannot open a directory; the directory is then unguarded. */
  static async open(path: string): Promise<DirGuard | undefined> {
    // The open handle keeps the inode number from being reused.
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
      // Other errors are transient, or are reported by the code that reads and writes the files.
      if (codeOf(error) !== 'ENOENT') return
      isGone = true
    }
    const what = isGone ? 'was removed' : 'was replaced by another'
    const message = `dir ${this.#path}: ${what} while this peer ran. If it was moved, start the peer again from where it is now; otherwise its state is lost, and it joins as a new node`
    throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', message, { dir: this.#path })
  }

  /** Calls `lost` once, after two failed checks in a row. One failure may be a brief move or a recreated symlink. */
  watch(clock: Clock, lost: (error: unknown) => void): void {
    let missed = 0
    const cancel = clock.every(checkIntervalMs, () => {
      // On a hung network mount even a `stat` blocks a thread, so the checks are queued like writes, one at a time.
      if (this.#isChecking) return
      this.#isChecking = true
      writeQueueOf(this.#path)
        .run(() => this.check())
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
          this.#isChecking = false
        })
    })
    this.#cancel = cancel
  }

  async close(): Promise<void> {
    this.#cancel()
    await this.#handle.close()
  }
}

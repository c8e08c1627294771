/**
 * A simulated peer's data directory, in memory, on a disk that can be slow, full or hung. It outlives the peer's process, and a
 * killed process writes nothing more.
 */
import type { Clock } from '../../../../lib/base/clock.js'
import { pause } from '../../../../lib/base/pause.js'
import { diskFull } from '../../../../lib/base/storage/disk-full.js'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import type { Storage } from '../../../../lib/base/storage/storage.js'
import type { FoundingRecords, ManagerOptions } from '../../../../lib/control/manager/options.js'
import { MemoryFiles, type WalFile, type WalFiles } from '../../../../lib/raft/wal/index.js'

export const raftDir = '/raft'

export type Identity = Pick<ManagerOptions, 'node' | 'cluster' | 'raftId' | 'dataKey' | 'managers'> & {
  readonly founding?: FoundingRecords
}

export class Directory {
  readonly identity: Identity
  readonly files = new MemoryFiles()
  readonly #storage = new MemoryStorage()

  constructor(identity: Identity) {
    this.identity = identity
  }

  /** The directory as one process sees it. A write takes effect after `writeMs` on that process's clock. */
  open(
    clock: Clock,
    writeMs: number,
    isFull: () => boolean,
    isHung: () => boolean,
  ): { readonly files: WalFiles; readonly storage: Storage } {
    const [files, storage] = [this.files, this.#storage]
    // Writes that wait for the same promise keep their order.
    let hung: Promise<void> | undefined
    const untilRepaired = async (): Promise<void> => {
      while (isHung()) await pause(clock, 100)
      hung = undefined
    }
    const write = async (action: () => Promise<void>): Promise<void> => {
      await pause(clock, writeMs)
      if (isHung()) hung ??= untilRepaired()
      if (hung !== undefined) await hung
      if (isFull()) throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' })
      await action()
    }
    const slow = (file: WalFile): WalFile => ({
      write: (bytes, position) => write(() => file.write(bytes, position)),
      read: (position, sizeBytes) => file.read(position, sizeBytes),
      size: () => file.size(),
      truncate: (sizeBytes) => file.truncate(sizeBytes),
      sync: () => file.sync(),
      close: () => file.close(),
    })
    const close = async (): Promise<void> => undefined
    return {
      files: {
        makeDir: () => files.makeDir(),
        list: (dir) => files.list(dir),
        create: (path) => files.create(path).then(slow),
        open: (path) => files.open(path).then(slow),
        rename: (from, to) => files.rename(from, to),
        remove: (path) => files.remove(path),
        syncDir: () => files.syncDir(),
      },
      storage: {
        get: (key) => storage.get(key),
        range: (range) => storage.range(range),
        batch: (writes, o) =>
          write(() => storage.batch(writes, o)).catch((error: unknown) => Promise.reject(diskFull('db', error) ?? error)),
        close,
        [Symbol.asyncDispose]: close,
      },
    }
  }
}

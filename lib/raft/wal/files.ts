/**
 * The file operations that the log needs. Implemented by `nodeFiles`, by `MemoryFiles`, and by a test disk that loses unsynced
 * data.
 */
import { constants, write } from 'node:fs'
import { type FileHandle, mkdir, open, readdir, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncDirectory } from '../../base/storage/atomic-file.js'
import { rename, unlink } from '../../base/storage/busy-files.js'
import { lockDir } from './lock.js'

/**
 * One open file. Positions and sizes in bytes.
 * @advanced Use `Raft`, which manages its own log.
 */
export interface WalFile {
  /** Writes all of `bytes`, which may be reused once the call resolves. The data is durable only after `sync`. */
  write(bytes: Uint8Array, position: number): Promise<void>
  /** Writes and syncs `bytes` in one call, where that is cheaper. Does not make earlier writes durable. */
  writeDurably?(bytes: Uint8Array, position: number): Promise<void>
  /** Up to `sizeBytes` bytes; fewer only at the end of the file. */
  read(position: number, sizeBytes: number): Promise<Uint8Array>
  /** Reads into `target` and returns the byte count. Saves frequent readers from allocating large buffers. */
  readInto?(target: Uint8Array, position: number): Promise<number>
  /** Resolves with the file's size in bytes. */
  size(): Promise<number>
  /** Cuts the file to `sizeBytes` bytes. The new size is durable only after `sync`. */
  truncate(sizeBytes: number): Promise<void>
  /** Resolves when the contents and the size are on the disk itself (fdatasync). */
  sync(): Promise<void>
  /** Closes the file. It does not sync. */
  close(): Promise<void>
}

/**
 * The file operations that the write-ahead log needs. Replace them to inject faults of a disk.
 * @advanced Use `Raft`, which manages its own log.
 */
export interface WalFiles {
  /** Creates the directory and those above it, durably; nothing happens when it is there. */
  makeDir(dir: string): Promise<void>
  /**
   * Locks the directory against other processes until the returned function is called or this process exits.
   * @throws {SkeinError} ERR_SKEIN_DIR_IN_USE
   */
  lock?(dir: string): Promise<() => Promise<void>>
  /** Resolves with the names of the directory's entries, without their paths. */
  list(dir: string): Promise<readonly string[]>
  /** A new empty file for reading and writing; an old one of that name is emptied. */
  create(path: string): Promise<WalFile>
  /** An existing file, for reading and writing. */
  open(path: string): Promise<WalFile>
  /** Renames a file, replacing any file at `to`. The change is durable only after `syncDir`. */
  rename(from: string, to: string): Promise<void>
  /** Deletes a file. The change is durable only after `syncDir`. */
  remove(path: string): Promise<void>
  /** Resolves when creations, renames and removals in the directory are on the disk itself. */
  syncDir(dir: string): Promise<void>
}

/**
 * The disk, through node:fs.
 * @advanced Use `Raft`, which uses these operations by default. Wrap them to inject disk faults.
 */
export const nodeFiles: WalFiles = {
  makeDir: (dir) => makeDirs(dir, syncDirectory),
  lock: lockDir,
  list: (dir) => readdir(dir),
  create: async (path) => new NodeFile(path, await open(path, 'w+', 0o600)),
  open: async (path) => new NodeFile(path, await open(path, 'r+')),
  rename,
  remove: unlink,
  syncDir: syncDirectory,
}

/**
 * Creates directories recursively, syncing each parent to make the new name durable. Node's recursive mkdir is not used because
 * it retries forever on paths such as /proc.
 */
export async function makeDirs(dir: string, sync: (dir: string) => Promise<void>): Promise<void> {
  const parent = dirname(dir)
  try {
    await mkdir(dir, { mode: 0o700 })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST' && (await stat(dir)).isDirectory()) return
    // ENOENT despite an existing parent means that the file system does not allow new directories.
    if (code !== 'ENOENT' || parent === dir || (await isThere(parent))) throw error
    await makeDirs(parent, sync)
    await mkdir(dir, { mode: 0o700 })
  }
  await sync(parent)
}

function isThere(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false, // the following mkdir reports the real error
  )
}

/**
 * O_DSYNC combines write and fdatasync (POSIX), which saves one trip through libuv's thread pool. Used on Linux only: on macOS it
 * stops at the disk's cache, and on Windows Node lacks the flag.
 */
const hasDurableWrites = process.platform === 'linux'

class NodeFile implements WalFile {
  /** The path at opening time. A later rename does not affect open handles. */
  readonly #path: string
  readonly #handle: FileHandle
  /** A second handle to the file, opened with O_DSYNC. */
  #durable: FileHandle | undefined

  constructor(path: string, handle: FileHandle) {
    this.#path = path
    this.#handle = handle
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      const { bytesWritten } = await this.#handle.write(bytes, done, bytes.length - done, position + done)
      done += bytesWritten
    }
  }

  async writeDurably(bytes: Uint8Array, position: number): Promise<void> {
    if (!hasDurableWrites) {
      await this.write(bytes, position)
      return this.sync()
    }
    this.#durable ??= await open(this.#path, constants.O_WRONLY | constants.O_DSYNC)
    const { fd } = this.#durable
    for (let done = 0; done < bytes.length;) done += await writeOnce(fd, bytes, done, position + done)
  }

  async read(position: number, sizeBytes: number): Promise<Uint8Array> {
    const buffer = Buffer.allocUnsafeSlow(sizeBytes)
    return buffer.subarray(0, await this.readInto(buffer, position))
  }

  async readInto(target: Uint8Array, position: number): Promise<number> {
    let done = 0
    while (done < target.length) {
      const { bytesRead } = await this.#handle.read(target, done, target.length - done, position + done)
      if (bytesRead === 0) break
      done += bytesRead
    }
    return done
  }

  async size(): Promise<number> {
    return (await this.#handle.stat()).size
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#handle.truncate(sizeBytes)
  }

  sync(): Promise<void> {
    return this.#handle.datasync()
  }

  async close(): Promise<void> {
    await this.#durable?.close()
    await this.#handle.close()
  }
}

/** The callback form costs a third of what a FileHandle's write does. */
function writeOnce(fd: number, bytes: Uint8Array, from: number, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    write(fd, bytes, from, bytes.length - from, position, (error, written) => (error === null ? resolve(written) : reject(error)))
  })
}

/** The whole file at once. */
export async function readEntireFile(files: WalFiles, path: string): Promise<Uint8Array> {
  const file = await files.open(path)
  try {
    return await file.read(0, await file.size())
  } finally {
    await file.close()
  }
}

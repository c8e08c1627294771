import { constants } from 'node:fs'
import { access, mkdir, readdir, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { ClassicLevel } from 'classic-level'
import { codeOf, isError, isSkeinError, messageOf, SkeinError } from '../errors.js'
import { diskFull } from './disk-full.js'
import { createdKey, emptiedKey } from './emptied.js'
import { unlessLockedHere } from './own-lock.js'
import type { BatchOptions, Entry, Range, Storage, Write } from './storage.js'
import { writeQueueOf } from './write-queue.js'

type LevelDatabase = ClassicLevel<Uint8Array, Uint8Array>

export interface LevelStorageOptions {
  /**
   * How to handle an unreadable database. `refuse` (default) throws ERR_SKEIN_CORRUPT. `empty` wipes it and writes the marker
   * `emptiedKey`, which tells the owner to refill it. In that mode a database without keys counts as damaged, so a new one gets
   * the marker `createdKey`.
   */
  readonly whenDamaged?: 'refuse' | 'empty'
}

/** A key-value store on LevelDB. LevelDB's lock on the directory prevents two processes from using it at once. */
export class LevelStorage implements Storage {
  readonly #dir: string
  readonly #level: LevelDatabase
  /** Settles when every batch called so far has taken effect. */
  #written: Promise<void> = Promise.resolve()
  #closing = false

  private constructor(dir: string, level: LevelDatabase) {
    this.#dir = dir
    this.#level = level
  }

  /**
   * Opens the database, and creates the directory and its parents if they are missing.
   * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_DIR_IN_USE (this process or another has it open), ERR_SKEIN_CORRUPT
   * (unless `whenDamaged` is `empty`), ERR_SKEIN_STORAGE (the disk is full)
   */
  static async open(dir: string, { whenDamaged = 'refuse' }: LevelStorageOptions = {}): Promise<LevelStorage> {
    await makeUsable(dir)
    const open = () => (whenDamaged === 'refuse' ? LevelStorage.#open(dir) : LevelStorage.#openOrEmpty(dir))
    const storage = await unlessLockedHere(dir, open)
    if (storage === undefined) throw inUse(dir)
    return storage
  }

  static async #openOrEmpty(dir: string): Promise<LevelStorage> {
    const isNew = !(await readdir(dir)).includes('CURRENT')
    let storage = await LevelStorage.#openIfIntact(dir)
    // If every page of its log is lost, LevelDB opens empty and reports no error.
    if (storage !== undefined && isNew)
      await storage.batch([{ type: 'put', key: createdKey, value: new Uint8Array(0) }], { sync: false })
    if (storage !== undefined && (await storage.#hasEntries())) return storage
    if (storage === undefined) {
      // Keep the LOCK file, because another process may be waiting for it.
      for (const name of await readdir(dir)) if (name !== 'LOCK') await rm(join(dir, name), { recursive: true, force: true })
      storage = await LevelStorage.#open(dir)
    }
    await storage.batch([{ type: 'put', key: emptiedKey, value: new Uint8Array(0) }], { sync: false })
    return storage
  }

  /** Opens and scans the database. If it is damaged, closes it and returns undefined. */
  static async #openIfIntact(dir: string): Promise<LevelStorage | undefined> {
    let storage: LevelStorage | undefined
    try {
      storage = await LevelStorage.#open(dir)
      // Scan everything now to find unreadable blocks early.
      for await (const _ of storage.range({}));
      return storage
    } catch (error) {
      await storage?.close()
      if (isSkeinError(error, 'ERR_SKEIN_CORRUPT')) return undefined
      throw error
    }
  }

  static async #open(dir: string): Promise<LevelStorage> {
    // Without CURRENT LevelDB begins a new database, into which it reads what is left of the old one's log.
    const names = await readdir(dir)
    if (!names.includes('CURRENT') && names.some((name) => /\.(ldb|sst|log)$/.test(name)))
      throw corrupt(dir, 'CURRENT is missing')
    // Load lazily, so that in-memory peers and clients start without the native module.
    const { ClassicLevel } = await import('classic-level').catch((cause: unknown) => {
      const message = `dir needs the native module of classic-level, which cannot be loaded. Add classic-level to your app's own dependencies, as with pnpm add classic-level, and keep it out of a bundle, as with esbuild's --external:classic-level (${messageOf(cause).split('\n')[0]})`
      throw new SkeinError('ERR_SKEIN_MODULE_MISSING', message, { module: 'classic-level' }, { cause })
    })
    const level: LevelDatabase = new ClassicLevel(dir, { keyEncoding: 'view', valueEncoding: 'view' })
    try {
      await level.open()
    } catch (error) {
      throw openError(dir, error)
    }
    return new LevelStorage(dir, level)
  }

  async #hasEntries(): Promise<boolean> {
    for await (const _ of this.range({ limit: 1 })) return true
    return false
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    this.#checkOpen()
    try {
      const value = await this.#level.get(key)
      return value === undefined ? undefined : plain(value)
    } catch (error) {
      throw this.#failure('read', error)
    }
  }

  async *range({ gte, lt, limit }: Range): AsyncGenerator<Entry, void, undefined> {
    this.#checkOpen()
    const iterator = this.#level.iterator({
      ...(gte !== undefined && { gte }),
      ...(lt !== undefined && { lt }),
      ...(limit !== undefined && { limit }),
    })
    try {
      for await (const [key, value] of iterator) yield { key: plain(key), value: plain(value) }
    } catch (error) {
      throw this.#failure('read', error)
    } finally {
      await iterator.close()
    }
  }

  async batch(writes: readonly Write[], { sync }: BatchOptions): Promise<void> {
    this.#checkOpen()
    // Level runs batches on a thread pool, which can reorder them. Writing one at a time preserves call order.
    const before = this.#written
    const mine = before.then(() => writeQueueOf(this.#dir).run(() => this.#write(writes, sync)))
    this.#written = mine.catch(() => undefined) // the caller gets the error, and later batches continue
    await mine
  }

  async #write(writes: readonly Write[], sync: boolean): Promise<void> {
    try {
      await this.#level.batch(
        writes.map((write) =>
          write.type === 'put' ? { type: 'put', key: write.key, value: write.value } : { type: 'del', key: write.key },
        ),
        { sync },
      )
    } catch (error) {
      throw this.#failure('write', error)
    }
  }

  async close(): Promise<void> {
    this.#closing = true
    await this.#written
    await this.#level.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #checkOpen(): void {
    if (this.#closing || this.#level.status !== 'open') throw this.#stopped()
  }

  #stopped(cause?: unknown): SkeinError {
    return new SkeinError('ERR_SKEIN_STOPPED', `the storage ${this.#dir} is closed`, { what: 'storage' }, { cause })
  }

  #failure(syscall: 'read' | 'write', error: unknown): SkeinError {
    if (this.#level.status !== 'open') return this.#stopped(error)
    if (isDamage(error)) return corrupt(this.#dir, error)
    return new SkeinError(
      'ERR_SKEIN_STORAGE',
      `${this.#dir}: ${syscall} failed: ${messageOf(error)}`,
      { file: this.#dir, syscall },
      { cause: error },
    )
  }
}

/** Converts Level's Buffer to a plain Uint8Array, so that equality and JSON behave the same for every Storage. */
function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
}

async function makeUsable(dir: string): Promise<void> {
  try {
    await makeDir(dir)
    await access(dir, constants.R_OK | constants.W_OK | constants.X_OK)
  } catch (error) {
    throw unusable(dir, error)
  }
}

/** `mkdir` with `recursive` never returns for a path under a file system that refuses directories (/proc). */
async function makeDir(dir: string): Promise<void> {
  try {
    await mkdir(dir, { mode: 0o700 })
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return
    if (codeOf(error) !== 'ENOENT' || dirname(dir) === dir) throw error
    await makeDir(dirname(dir))
    await mkdir(dir, { mode: 0o700 })
  }
}

function openError(dir: string, error: unknown): SkeinError {
  const cause = isError(error) ? error.cause : undefined
  if (codeOf(cause) === 'LEVEL_LOCKED') return inUse(dir, { cause })
  return isDamage(cause) ? corrupt(dir, cause) : unusable(dir, cause ?? error)
}

function inUse(dir: string, options?: ErrorOptions): SkeinError {
  const message = `${dir} is held by another running process; stop it first, or give this one a directory of its own`
  return new SkeinError('ERR_SKEIN_DIR_IN_USE', message, { dir }, options)
}

function unusable(dir: string, cause: unknown): SkeinError {
  const message = `cannot use the directory ${dir}: ${messageOf(cause)}; give one this process may create, read and write`
  return diskFull(dir, cause) ?? new SkeinError('ERR_SKEIN_DIR_UNUSABLE', message, { dir }, { cause })
}

/**
 * LevelDB reports "Invalid argument" for a truncated table (env_posix.cc), and for a manifest with an unknown version or
 * comparator. A missing database file also counts as damage.
 */
function isDamage(error: unknown): boolean {
  return (
    codeOf(error) === 'LEVEL_CORRUPTION' ||
    /Invalid argument|No such file or directory|cannot find the file|does not match/.test(messageOf(error))
  )
}

function corrupt(dir: string, cause: unknown): SkeinError {
  return new SkeinError(
    'ERR_SKEIN_CORRUPT',
    `the database in ${dir} is damaged: ${messageOf(cause)}; remove only this directory and restart the peer, which rebuilds it`,
    { file: dir },
    { cause },
  )
}

/**
 * A node's local storage for blobs: image layers and uploaded files. A finished file is named by the SHA-256 of its encrypted
 * bytes, and an unfinished one ends in `.part`.
 */
import { createHash, type Hash, randomBytes } from 'node:crypto'
import { constants, createReadStream } from 'node:fs'
import { type FileHandle, readdir, stat, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as v from 'valibot'
import { unreachable } from '../../base/assert.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import { mkdir, mkdtemp, openForWriting, rename, rm, syncDirectory } from '../../base/storage/queued-files.js'
import { formatMemory } from '../../base/text/size-text.js'
import { type BlobStoreRequest, blobResponseSchema } from '../../protocol/contract/peers/blob-store.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import { sealedOffsetOf } from './pieces.js'

type Request<Type> = Extract<BlobStoreRequest, { readonly type: Type }>

/** Unsynced bytes delay every other sync on the same disk, and so Raft's log. Syncing more often slows a transfer down. */
const syncEveryBytes = 16 * 1024 * 1024
/** Blobs leave this much of a disk to Raft's log and the tasks, or a twentieth of a small disk. */
const headroomBytes = 256 * 1024 * 1024

/** The directory in which a node holds encrypted blobs. The node has no keys, and the leader decides what stays. */
export class BlobStore {
  /** Undefined for a peer without a directory, which uses a temporary one. */
  readonly #configuredDir: string | undefined
  readonly #bulk: Pick<BulkTransport, 'read'>
  /**
   * The latest copy operation for each file. A new one queues behind it, because one that a former leader requested may still be
   * running.
   */
  readonly #copies = new Map<string, Promise<void>>()
  #createdDir: Promise<string> | undefined

  constructor(path: string | undefined, bulk: Pick<BulkTransport, 'read'>) {
    this.#configuredDir = path
    this.#bulk = bulk
  }

  /** @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_CORRUPT, ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION */
  async handle(request: BlobStoreRequest, signal: AbortSignal): Promise<readonly string[]> {
    try {
      if (request.type === 'list') return await this.#list()
      await this.#carryOut(request, await this.#dir(), signal)
      return []
    } catch (error) {
      throw translateFsError(error)
    }
  }

  /**
   * Each chunk is one encrypted piece of the blob, if `offset` is the start of a piece.
   * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_STORAGE
   */
  async *read(name: string, offset: number): AsyncGenerator<Uint8Array> {
    try {
      yield* chunksOf(join(await this.#dir(), name), offset)
    } catch (error) {
      throw translateFsError(error)
    }
  }

  /** Writes a file that lasts until it is disposed of, or the peer restarts. @throws {SkeinError} ERR_SKEIN_STORAGE, or as `chunks` */
  async scratch(sizeBytes: number, chunks: AsyncIterable<Uint8Array>): Promise<{ readonly path: string } & AsyncDisposable> {
    const path = join(await this.scratchDir(), randomBytes(8).toString('hex'))
    const remove = () => rm(path, { force: true })
    try {
      await checkFreeSpace(await this.#dir(), sizeBytes)
      await withFile(path, async (handle) => {
        for await (const chunk of chunks) await handle.writeFile(chunk)
      })
      return { path, [Symbol.asyncDispose]: remove }
    } catch (error) {
      await remove()
      throw translateFsError(error)
    }
  }

  /** A directory for plain files, which is emptied when a peer first uses its blob store. */
  async scratchDir(): Promise<string> {
    return join(await this.#dir(), 'scratch')
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#copies.values())
    const made = await this.#createdDir?.catch(() => undefined) // its users got the error
    if (made !== undefined)
      await rm(this.#configuredDir === undefined ? made : join(made, 'scratch'), { recursive: true, force: true })
  }

  /** Creates the directory on first use, so a peer that never holds a blob has none. */
  #dir(): Promise<string> {
    this.#createdDir ??= (async () => {
      const path = this.#configuredDir ?? (await mkdtemp(join(tmpdir(), 'skein-blobs-')))
      await rm(join(path, 'scratch'), { recursive: true, force: true })
      await mkdir(join(path, 'scratch'), { recursive: true, mode: 0o700 })
      return path
    })().catch((error: unknown) => {
      this.#createdDir = undefined
      throw translateFsError(error)
    })
    return this.#createdDir
  }

  async #list(): Promise<readonly string[]> {
    const path = this.#configuredDir ?? (await this.#createdDir)
    const names = path === undefined ? [] : await readdir(path).catch(ifMissing([]))
    return names.filter((name) => v.is(blobResponseSchema.item, name))
  }

  async #carryOut(request: Exclude<BlobStoreRequest, { type: 'list' }>, dir: string, signal: AbortSignal): Promise<void> {
    switch (request.type) {
      case 'room':
        return await checkFreeSpace(
          dir,
          request.sizeBytes - (request.part === undefined ? 0 : await sizeOf(join(dir, request.part))),
        )
      case 'append':
        return await append(dir, request)
      case 'finish':
        return await finish(dir, request.part, request.file)
      case 'copy':
        return await this.#enqueueCopy(dir, request, signal)
      case 'verify': {
        const path = join(dir, request.file)
        // Only a wrong hash removes the file. A read error leaves it, because it may be readable later.
        if ((await hashOf(path, signal)).digest('hex') !== request.file) await rm(path, { force: true })
        return
      }
      case 'remove':
        for (const name of request.names) await rm(join(dir, name), { force: true })
        return
      default:
        unreachable(request)
    }
  }

  async #enqueueCopy(dir: string, request: Request<'copy'>, signal: AbortSignal): Promise<void> {
    const copy = () => this.#copy(dir, request, signal)
    const queued = (this.#copies.get(request.file) ?? Promise.resolve()).then(copy, copy)
    this.#copies.set(request.file, queued)
    await queued.finally(() => this.#copies.get(request.file) === queued && this.#copies.delete(request.file))
  }

  /** Downloads a blob from the nodes that hold it, resuming from the partial file of an earlier attempt. */
  async #copy(dir: string, { file, sizeBytes, from }: Request<'copy'>, signal: AbortSignal): Promise<void> {
    if ((await sizeOf(join(dir, file))) === sizeBytes) return
    const [part, path] = [`${file}.part`, join(dir, `${file}.part`)]
    let offset = await sizeOf(path)
    await checkFreeSpace(dir, sizeBytes - offset)
    const hash = await hashOf(path, signal)
    let failure: unknown
    await withFile(path, async (handle) => {
      for (const holder of from) {
        try {
          for await (const chunk of this.#bulk.read(holder, { name: file, offset }, signal)) {
            if (offset + chunk.length > sizeBytes) break
            await writeAt(dir, handle, offset, chunk)
            hash.update(chunk)
            offset += chunk.length
          }
          failure = undefined
          return
        } catch (error) {
          if (isFull(error) || signal.aborted) throw error
          failure = error
        }
      }
    }).catch((error: unknown) => dropIfFull(path, error))
    if (failure !== undefined) throw failure
    if (hash.digest('hex') === file) return await finish(dir, part, file)
    await rm(path, { force: true })
    throw new SkeinError('ERR_SKEIN_CORRUPT', 'the copy that it received is damaged', { file })
  }
}

async function append(dir: string, { part, offset, data }: Request<'append'>): Promise<void> {
  const path = join(dir, part)
  await withFile(path, async (handle) => {
    const { size } = await handle.stat()
    if (size < offset)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'a part of the upload was lost', { what: 'transfer', reason: 'interrupted' })
    if (size > offset) await handle.truncate(offset)
    await writeAt(dir, handle, offset, data)
  }).catch((error: unknown) => dropIfFull(path, error))
}

async function writeAt(dir: string, handle: FileHandle, offset: number, data: Uint8Array): Promise<void> {
  for (let at = 0; at < data.length;) at += (await handle.write(data, at, data.length - at, offset + at)).bytesWritten
  if (Math.floor((offset + data.length) / syncEveryBytes) === Math.floor(offset / syncEveryBytes)) return
  await handle.datasync()
  // Other writers may have taken the space that there was at the start.
  await checkFreeSpace(dir, 0)
}

async function finish(dir: string, part: string, file: string): Promise<void> {
  await withFile(join(dir, part), (handle) => handle.datasync(), constants.O_WRONLY)
  await rename(join(dir, part), join(dir, file))
  await syncDirectory(dir)
}

async function withFile(
  path: string,
  use: (handle: FileHandle) => Promise<void>,
  flags = constants.O_WRONLY | constants.O_CREAT,
): Promise<void> {
  const handle = await openForWriting(path, flags, 0o600)
  await use(handle).finally(() => handle.close())
}

function chunksOf(path: string, start: number, signal?: AbortSignal): AsyncIterable<Uint8Array> {
  return createReadStream(path, { start, highWaterMark: sealedOffsetOf(1), signal })
}

/** A missing file counts as empty. */
async function hashOf(path: string, signal: AbortSignal): Promise<Hash> {
  const hash = createHash('sha256')
  if ((await sizeOf(path)) > 0) for await (const chunk of chunksOf(path, 0, signal)) hash.update(chunk)
  return hash
}

function sizeOf(path: string): Promise<number> {
  return stat(path).then(({ size }) => size, ifMissing(0))
}

async function checkFreeSpace(dir: string, sizeBytes: number): Promise<void> {
  const { bavail, blocks, bsize } = await statfs(dir)
  const [freeBytes, reservedBytes] = [bavail * bsize, Math.min(headroomBytes, (blocks * bsize) / 20)]
  // Some file systems report no size.
  if (blocks === 0 || freeBytes - sizeBytes >= reservedBytes) return
  const message = `its disk is full: ${formatMemory(freeBytes)} are free, and ${formatMemory(sizeBytes + reservedBytes)} are needed`
  throw new SkeinError('ERR_SKEIN_STORAGE', message, { file: dir })
}

/** Rethrows the error. If the disk is full, it first deletes the partial file, because free space matters more than resuming. */
async function dropIfFull(path: string, error: unknown): Promise<never> {
  if (isFull(error)) await rm(path, { force: true })
  throw error
}

function isFull(error: unknown): boolean {
  return ['ENOSPC', 'EDQUOT', 'ERR_SKEIN_STORAGE'].includes(String((error as NodeJS.ErrnoException).code))
}

function ifMissing<T>(instead: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code !== 'ENOENT') throw error
    return instead
  }
}

function translateFsError(cause: unknown): unknown {
  const { code, syscall, path: file = '' } = cause as NodeJS.ErrnoException
  if (syscall === undefined) return cause
  if (code === 'ENOENT') return new SkeinError('ERR_SKEIN_NOT_FOUND', 'its copy is gone', { kind: 'blob', ref: file }, { cause })
  const message = isFull(cause) ? `its disk is full (${code})` : `its disk failed (${messageOf(cause)})`
  return new SkeinError('ERR_SKEIN_STORAGE', message, { file, syscall }, { cause })
}

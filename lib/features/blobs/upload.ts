/**
 * Uploads a file or folder from the client's machine as a blob: a tar archive that the cluster stores under its digest. The
 * digest is computed first, so that content that is already stored need not be sent.
 */

import { createHash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import type { ClientCalls } from '../../control/client/calls.js'
import type { Call } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { type Folder, type FolderOptions, folderInMemory, folderOnDisk } from '../../runtime/files/folder.js'
import { changedMeanwhile, digestOf, packFolder } from '../../runtime/files/pack.js'
import { blobsClient } from './client.js'

export interface BlobUpload {
  readonly folder: Folder
  readonly digest: string
  /** The size of the blob. */
  readonly packedBytes: number
  readonly isDirectory: boolean
  readonly sizeBytes: number
  /** Files and links. */
  readonly count: number
  /** True if the directory holds nothing but placeholder files such as `.gitkeep`. */
  readonly isEmpty: boolean
}

type Source = string | Parameters<typeof folderInMemory>[0]

/**
 * Undefined if the path does not exist.
 * @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_STORAGE, ERR_SKEIN_PRECONDITION
 */
export async function readUpload(source: Source, options: FolderOptions, signal?: AbortSignal): Promise<BlobUpload | undefined> {
  try {
    const folder = typeof source === 'string' ? await folderOnDisk(source, options) : folderInMemory(source, options)
    if (folder === undefined) return undefined
    const files = folder.entries.filter(({ type }) => type !== 'directory')
    let packedBytes = 0
    const digest = await digestOf(folder, signal, (bytes) => {
      packedBytes += bytes
    })
    return {
      folder,
      digest,
      packedBytes,
      isDirectory: folder.entries[0]?.type === 'directory',
      sizeBytes: sumBy(files, ({ sizeBytes }) => sizeBytes),
      count: files.length,
      isEmpty: files.every(({ path }) => /\/\.(?:gitkeep|gitignore|keep|skeinignore)$/.test(path)),
    }
  } catch (cause) {
    if (cause instanceof SkeinError) throw cause
    throw new SkeinError(
      'ERR_SKEIN_STORAGE',
      `${options.name} cannot be read: ${messageOf(cause)}`,
      { file: options.name },
      { cause },
    )
  }
}

/** The same error, with what the user can do about it. */
export function withHint(error: unknown, hint: string): unknown {
  if (!(error instanceof SkeinError) || isSkeinError(error, 'ERR_SKEIN_ABORTED')) return error
  return new SkeinError(error.code, `${error.message}; ${hint}`, error.detail, { cause: error.cause })
}

/**
 * Reserves the blob if the cluster already has it, and resolves with false if it must be sent. Without a reservation, it could be
 * garbage-collected before the write that refers to it.
 */
export async function reserveUpload(calls: ClientCalls, { digest, packedBytes }: BlobUpload, call: Call): Promise<boolean> {
  if ((await blobsClient(calls).blobs.missing([digest], call)).length > 0) return false
  return (await calls.call('blobs.reserve', { blobs: [{ digest, sizeBytes: packedBytes }] }, call)).length === 0
}

/** Sends an upload through a temporary file, and resumes it after an interruption. */
export async function sendUpload(
  blobs: Cluster['blobs'],
  { folder, digest }: BlobUpload,
  o: {
    readonly signal?: AbortSignal | undefined
    readonly onProgress?: ((doneBytes: number, sizeBytes: number) => void) | undefined
  },
): Promise<void> {
  const { signal, onProgress } = o
  const hash = createHash('sha256')
  async function* hashed(): AsyncGenerator<Uint8Array> {
    for await (const chunk of packFolder(folder)) {
      hash.update(chunk)
      yield chunk
    }
  }
  const unpackable = (cause: unknown): never => {
    if (cause instanceof SkeinError) throw cause
    const message = `${folder.name} cannot be packed in ${tmpdir()}: ${messageOf(cause)}; free space there, or set TMPDIR`
    throw new SkeinError('ERR_SKEIN_STORAGE', message, { file: tmpdir() }, { cause })
  }
  const dir = await mkdtemp(join(tmpdir(), 'skein-send-')).catch(unpackable)
  try {
    const file = join(dir, 'files.tar')
    await pipeline(hashed, createWriteStream(file)).catch(unpackable)
    if (`sha256:${hash.digest('hex')}` !== digest) throw changedMeanwhile(folder.name)
    await blobs.put(file, { what: folder.name, ...(signal && { signal }), ...(onProgress && { onProgress }) })
  } finally {
    await rm(dir, { recursive: true, force: true, maxRetries: 5 }) // a virus scanner may still be reading the file
  }
}

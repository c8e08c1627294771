/** Streams a local file or directory as a tar archive for `skein task cp`, with modes, owners, times and links. */
import { createReadStream } from 'node:fs'
import { lstat, readdir } from 'node:fs/promises'
import { SkeinError } from '../../../base/errors.js'
import { archiveEnd, headerOf, paddingOf } from '../tar.js'
import { readLink } from '../windows-files.js'

/** Each chunk of an upload waits for a response, so small files are combined into chunks of this size. */
const chunkBytes = 64 * 1024

/**
 * @param name The top entry's name. If it is empty, the archive has only what the directory contains.
 * @param onLeftOut Takes each socket, device and pipe.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if a file shrinks meanwhile; and the errors of the disk
 */
export async function* packCopy(
  source: string,
  name: string,
  onLeftOut: (path: string) => void,
): AsyncGenerator<Uint8Array, void> {
  let buffered: Buffer = Buffer.alloc(0)
  for await (const part of entriesOf(Buffer.from(source), Buffer.from(name).toString('latin1'), onLeftOut)) {
    buffered = Buffer.concat([buffered, part])
    for (; buffered.length >= chunkBytes; buffered = buffered.subarray(chunkBytes)) yield buffered.subarray(0, chunkBytes)
  }
  yield Buffer.concat([buffered, archiveEnd])
}

async function* entriesOf(file: Buffer, path: string, onLeftOut: (path: string) => void): AsyncGenerator<Uint8Array, void> {
  const stats = await lstat(file)
  const mode = process.platform === 'win32' ? 0o755 : stats.mode
  const entry = { path, mode, uid: stats.uid, gid: stats.gid, modifiedMs: stats.mtimeMs, sizeBytes: 0 }
  if (stats.isSymbolicLink()) yield headerOf({ ...entry, type: 'link', link: await readLink(file) })
  else if (stats.isFile()) {
    yield headerOf({ ...entry, type: 'file', sizeBytes: stats.size })
    yield* contentOf(file, stats.size)
  } else if (stats.isDirectory()) {
    if (path !== '') yield headerOf({ ...entry, type: 'directory' })
    for (const name of (await readdir(file, 'latin1')).sort())
      yield* entriesOf(
        Buffer.concat([file, Buffer.from(`/${name}`, 'latin1')]),
        path === '' ? name : `${path}/${name}`,
        onLeftOut,
      )
  } else onLeftOut(file.toString())
}

async function* contentOf(file: Buffer, sizeBytes: number): AsyncGenerator<Uint8Array, void> {
  let readBytes = 0
  for await (const chunk of sizeBytes === 0 ? [] : createReadStream(file, { end: sizeBytes - 1 })) {
    readBytes += chunk.length
    yield chunk
  }
  if (readBytes < sizeBytes) {
    const message = `${file} changed while it was read; stop the program that writes there`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'files', reason: 'changed' })
  }
  yield paddingOf(sizeBytes)
}

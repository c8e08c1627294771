/**
 * Packs a listed folder into the tar archive that a deploy uploads. The same names, modes, owners and contents always give the
 * same bytes, and so the same digest.
 */

import { createHash } from 'node:crypto'
import { abortedError, SkeinError } from '../../base/errors.js'
import { type Folder, fileReadConcurrency } from './folder.js'
import { senderPath } from './sent-archive.js'
import { archiveEnd, headerOf, paddingOf } from './tar.js'

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if a file's size has changed since it was listed */
export async function* packFolder({ name, entries, read }: Folder): AsyncGenerator<Uint8Array, void> {
  for (let from = 0; from < entries.length; from += fileReadConcurrency) {
    const some = entries.slice(from, from + fileReadConcurrency)
    const contents = await Promise.all(some.map(async (entry) => (entry.sizeBytes === 0 ? [] : await read(entry))))
    let buffered: Uint8Array[] = []
    for (const [index, entry] of some.entries()) {
      const content = contents[index] ?? []
      let readBytes = 0
      buffered.push(headerOf(entry))
      if (ArrayBuffer.isView(content)) {
        buffered.push(content)
        readBytes = content.length
      } else if (entry.sizeBytes > 0) {
        yield Buffer.concat(buffered)
        buffered = []
        for await (const chunk of content) {
          readBytes += chunk.length
          yield chunk
        }
      }
      if (readBytes !== entry.sizeBytes) throw changedMeanwhile(`${name}: ${senderPath(entry.path)}`)
      buffered.push(paddingOf(readBytes))
    }
    yield Buffer.concat(buffered)
  }
  yield archiveEnd
}

export async function digestOf(folder: Folder, signal?: AbortSignal, count?: (bytes: number) => void): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of packFolder(folder)) {
    if (signal?.aborted) throw abortedError('files', `reading ${folder.name} was aborted`)
    hash.update(chunk)
    count?.(chunk.length)
  }
  return `sha256:${hash.digest('hex')}`
}

export function changedMeanwhile(what: string): SkeinError {
  const message = `${what} changed while it was read; stop the program that writes there, or list the file in .skeinignore`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'files', reason: 'changed' })
}

/**
 * Unpacks the uploaded code of a process task (`task.files`) on its node, and finds the files that the process has written there
 * since.
 */
import { lstat, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { chmod, mkdir, openForWriting, rm, rmdir, symlink } from '../../base/storage/queued-files.js'
import { filesLimits } from '../../model/data/files.js'
import { fileReadConcurrency } from './folder.js'
import { readSent, rootName } from './sent-archive.js'

/** Smaller files are written in the background. */
const bufferedBytesMax = 256 * 1024

/**
 * Creates `dir`. The peer's user owns everything, and may enter and empty every directory. The caller removes `dir` after a failure.
 * @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_BAD_MESSAGE; and the errors of the disk
 */
export async function unpackFolder(chunks: AsyncIterable<Uint8Array>, dir: string): Promise<void> {
  const links: { readonly link: Buffer; readonly file: Buffer }[] = []
  const writes: Promise<void>[] = []
  try {
    for await (const { path, type, mode, link, sizeBytes, content } of readSent(chunks, 'task.files', filesLimits.code)) {
      const file = Buffer.concat([Buffer.from(dir), Buffer.from(path.slice(rootName.length), 'latin1')])
      if (type === 'link') links.push({ link: Buffer.from(link, 'latin1'), file })
      else if (type === 'directory') await mkdir(file).then(() => chmod(file, mode | 0o700))
      else if (sizeBytes > bufferedBytesMax) await write(file, mode, content)
      else {
        const parts: Buffer[] = []
        for await (const part of content) parts.push(part)
        const written = write(file, mode, parts)
        written.catch(() => {}) // it is awaited below
        if (writes.push(written) > fileReadConcurrency) await writes.shift()
      }
    }
    await Promise.all(writes)
  } finally {
    await Promise.allSettled(writes)
  }
  // Links are created last, so that no file is written through one, even on a file system that treats different names as equal.
  for (const { link, file } of links) await symlink(link, file)
}

async function write(file: Buffer, mode: number, parts: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<void> {
  const handle = await openForWriting(file, 'wx', 0o600)
  try {
    for await (const part of parts) await handle.writeFile(part)
    await handle.chmod(mode | 0o400)
  } finally {
    await handle.close()
  }
}

/** Programs fill these by themselves, and can do so again. */
const caches = new Set(['__pycache__', '.cache'])

/** The files below `dir` that were created or changed after that time. A process may be changing the directory meanwhile. */
export async function changedIn(dir: string, sinceMs: number, below = ''): Promise<readonly string[]> {
  const changed: (readonly string[])[] = []
  const found = await readdir(join(dir, below), { withFileTypes: true }).catch(() => [])
  const files = found.filter((each) => each.isFile()).map(({ name }) => join(below, name))
  for (let from = 0; from < files.length; from += fileReadConcurrency) {
    const some = files.slice(from, from + fileReadConcurrency)
    const stats = await Promise.all(some.map((path) => lstat(join(dir, path)).catch(() => undefined)))
    changed.push(some.filter((_path, index) => (stats[index]?.ctimeMs ?? 0) > sinceMs))
  }
  for (const { name } of found.filter((each) => each.isDirectory() && !caches.has(each.name)))
    changed.push(await changedIn(dir, sinceMs, join(below, name)))
  return changed.flat()
}

/** Removes everything below `dir` except these files. */
export async function keepOnly(dir: string, retained: ReadonlySet<string>, below = ''): Promise<void> {
  for (const each of await readdir(join(dir, below), { withFileTypes: true })) {
    const path = join(below, each.name)
    if (each.isDirectory()) await keepOnly(dir, retained, path)
    else if (!retained.has(path)) await rm(join(dir, path), { force: true })
  }
  await rmdir(join(dir, below)).catch(() => {}) // it holds a kept file
}

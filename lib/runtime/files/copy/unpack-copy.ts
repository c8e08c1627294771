/**
 * Unpacks the tar archive of one file or directory that `skein task cp` or `skein backups get` has downloaded. The archive is not trusted, and no link
 * is ever followed.
 */
import { randomUUID } from 'node:crypto'
import { chmod, type FileHandle, link, lstat, mkdir, open, rename, rm, symlink, utimes } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isZero } from '../mirror/changes.js'
import { type ReadEntry, readTar } from '../tar-reader.js'
import { blocksOf } from '../tar-to-mirror.js'
import { EntryRules, partsOf, rejectedEntry } from './entry-rules.js'

/**
 * The caller owns the new files. Set-user-ID bits are dropped, and devices and pipes are left out.
 * @param name The archive's top entry, which becomes `target`. Empty for the archive of a root directory.
 * @returns The paths that were left out.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE; and the errors of the disk
 */
export function unpackCopy(chunks: AsyncIterable<Uint8Array>, name: string, target: string): Promise<readonly string[]> {
  return unpackEntries(readTar(chunks), name, target)
}

/** Like `unpackCopy`, for entries that the caller has selected. */
export async function unpackEntries(entries: AsyncIterable<ReadEntry>, name: string, target: string): Promise<readonly string[]> {
  const rules = new EntryRules()
  const destination = new Destination(name, target)
  const leftOut: string[] = []
  for await (const entry of entries) {
    if (entry.type === 'other') leftOut.push(Buffer.from(entry.path, 'latin1').toString())
    else {
      // Throws if the entry could write outside the destination.
      rules.add(entry)
      await destination.add(entry)
    }
  }
  await destination.finish()
  return leftOut
}

class Destination {
  readonly #name: string
  readonly #target: string
  /** Checked to be real directories. They stay so, because a rename cannot put anything else in their place. */
  readonly #directories = new Set<string>()
  readonly #created: Pick<ReadEntry, 'path' | 'mode' | 'modifiedMs'>[] = []
  #isEmpty = true

  constructor(name: string, target: string) {
    this.#name = Buffer.from(name).toString('latin1')
    this.#target = Buffer.from(target).toString('latin1')
  }

  async add(entry: ReadEntry): Promise<void> {
    const { type, mode, modifiedMs } = entry
    const path = await this.#destinationOf(entry.path)
    this.#isEmpty = false
    if (type === 'directory') {
      if (await this.#ensureDirectory(path, entry.path, 0o700)) this.#created.push({ path, mode, modifiedMs })
      return
    }
    if ((await lstat(bytes(path)).catch(() => undefined))?.isDirectory())
      throw rejectedEntry(entry.path, 'would replace a directory')
    // A rename replaces a link instead of following it, and an interrupted transfer leaves the old file intact.
    const temporary = bytes(`${dirname(path)}/.skein-${randomUUID()}`)
    try {
      if (type === 'link') await symlink(bytes(entry.link), temporary)
      else if (type === 'hard-link') await this.#link(entry, temporary)
      else await write(temporary, entry)
      await rename(temporary, bytes(path))
    } finally {
      await rm(temporary, { force: true })
    }
  }

  /** Directories get their modes last, because a mode may forbid writing. */
  async finish(): Promise<void> {
    if (this.#isEmpty) throw rejectedEntry(this.#name, 'is no file, directory or link')
    for (const { path, mode, modifiedMs } of this.#created.toReversed()) {
      await utimes(bytes(path), new Date(), new Date(modifiedMs))
      await chmod(bytes(path), mode & 0o1777)
    }
  }

  async #link({ path, link: original }: ReadEntry, temporary: Buffer): Promise<void> {
    const file = bytes(await this.#destinationOf(original))
    // Some systems follow a symbolic link here.
    if (!(await lstat(file).catch(() => undefined))?.isFile())
      throw rejectedEntry(path, 'is a hard link to something other than a file')
    await link(file, temporary)
  }

  /** The path on this machine, whose parents are real directories from the target down. */
  async #destinationOf(inArchive: string): Promise<string> {
    const parts = [...partsOf(inArchive)]
    if (this.#name !== '' && parts.shift() !== this.#name) throw rejectedEntry(inArchive, 'was not asked for')
    if (process.platform === 'win32' && parts.some((part) => /[\\:]|[. ]$/.test(part)))
      throw rejectedEntry(inArchive, 'is no valid name on Windows')
    let path = this.#target
    for (const part of parts) {
      await this.#ensureDirectory(path, inArchive, 0o777)
      path = `${path}/${part}`
    }
    return path
  }

  /** Resolves with true if it has created the directory. */
  async #ensureDirectory(path: string, inArchive: string, mode: number): Promise<boolean> {
    if (this.#directories.has(path)) return false
    const found = await lstat(bytes(path)).catch(() => undefined)
    if (found === undefined) await mkdir(bytes(path), mode)
    else if (!found.isDirectory()) throw rejectedEntry(inArchive, `needs a directory at ${path}, where a file or a link is`)
    this.#directories.add(path)
    return found === undefined
  }
}

async function write(file: Buffer, entry: ReadEntry): Promise<void> {
  const { content, sparse, mode, modifiedMs } = entry
  const handle = await open(file, 'wx', 0o600)
  try {
    if (sparse === undefined) for await (const part of content) await handle.writeFile(part)
    else await writeSparse(handle, entry, sparse.sizeBytes)
    await handle.chmod(mode & 0o777)
    await handle.utimes(new Date(), new Date(modifiedMs))
  } finally {
    await handle.close()
  }
}

async function writeSparse(handle: FileHandle, entry: ReadEntry, sizeBytes: number): Promise<void> {
  await handle.truncate(sizeBytes)
  for await (const [at, block] of blocksOf(entry, sizeBytes))
    for (let done = isZero(block) ? block.length : 0; done < block.length;)
      done += (await handle.write(block, done, block.length - done, at + done)).bytesWritten
}

/** A path has one character for each byte, because a file's name need not be UTF-8. */
function bytes(path: string): Buffer {
  return Buffer.from(path, 'latin1')
}

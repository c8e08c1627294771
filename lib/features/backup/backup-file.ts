import { randomBytes } from 'node:crypto'
import { open, realpath, rm, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isError, messageOf, SkeinError } from '../../base/errors.js'
import { syncDirectory } from '../../base/storage/atomic-file.js'
import { rename } from '../../base/storage/busy-files.js'

/**
 * Writes a backup atomically, readable only by its owner. An existing file stays until the new file is complete and synced.
 * @returns its size in bytes
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (not a regular file, or no such directory), ERR_SKEIN_STORAGE (the write
 * failed), and the errors of `backup`
 * @example
 * import { writeBackup } from 'skein'
 *
 * await writeBackup('cluster.backup', cluster.backup({ passphrase: 'a long passphrase' }))
 */
export async function writeBackup(file: string, backup: AsyncIterable<Uint8Array>): Promise<number> {
  const target = await targetOf(file)
  // A unique name keeps concurrent backups to the same file apart.
  const temporary = `${target}.${randomBytes(4).toString('hex')}.part`
  const handle = await open(temporary, 'wx', 0o600).catch((error: unknown) => {
    throw notWritten(file, error)
  })
  let isOpen = true
  let sizeBytes = 0
  try {
    for await (const piece of backup) {
      await written(file, handle.writeFile(piece))
      sizeBytes += piece.length
    }
    await written(file, handle.sync())
    isOpen = false
    await written(file, handle.close())
    await written(file, rename(temporary, target))
  } catch (error) {
    if (isOpen) await handle.close().catch(() => undefined) // report the original error
    await rm(temporary, { force: true }).catch(() => undefined)
    throw error
  }
  await written(file, syncDirectory(dirname(target)))
  return sizeBytes
}

/** Resolves symbolic links. Rejects special files such as /dev/null, which the rename would replace. */
async function targetOf(file: string): Promise<string> {
  try {
    const target = await realpath(file)
    if ((await stat(target)).isFile()) return target
  } catch (error) {
    if (isError(error) && 'code' in error && error.code === 'ENOENT') return file
    throw notWritten(file, error)
  }
  const message = `${file}: this path exists and is not a regular file; choose another name for the backup`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'file', got: file })
}

async function written<T>(file: string, promise: Promise<T>): Promise<T> {
  try {
    return await promise
  } catch (error) {
    throw notWritten(file, error)
  }
}

function notWritten(file: string, cause: unknown): SkeinError {
  const { code, syscall } = cause as NodeJS.ErrnoException
  if (code === 'ENOENT' || code === 'ENOTDIR') {
    const message = `${file}: its directory does not exist; create it, or name another`
    return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'file', got: file }, { cause })
  }
  const message = `${file}: the backup could not be written: ${messageOf(cause)}; free some space there, or name a file that this user can write`
  return new SkeinError('ERR_SKEIN_STORAGE', message, { file, ...(syscall !== undefined && { syscall }) }, { cause })
}

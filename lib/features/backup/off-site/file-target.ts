/**
 * Stores off-site backups in a directory (a `file:` URL), with one file per object. The directory's parents are never created, so
 * a missing mount usually causes an error.
 */

import { randomBytes } from 'node:crypto'
import { readdir, readFile, realpath, stat } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { abortable } from '../../../base/async/abort.js'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { codeOf, isSkeinError } from '../../../base/errors.js'
import { mkdir, openForWriting, rename, rm, rmdir, syncDirectory } from '../../../base/storage/queued-files.js'
import { targetOutage } from './outages.js'
import { type ObjectStore, objectBytesMax, type StoredObject, targetFault, targetFullMessage, throwIfAborted } from './target.js'

/**
 * A concurrency limiter for each directory. A hung network mount must not occupy all four threads of Node's pool, which the Raft
 * log needs too.
 */
const queues = new Map<string, ReturnType<typeof limitConcurrency>>()
/** What NFS, SMB and FUSE mounts report while their server is unreachable. */
const outageCodes = new Set<unknown>([
  'EIO',
  'ESTALE',
  'ETIMEDOUT',
  'ENOTCONN',
  'ECONNRESET',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'EAGAIN',
])

export function fileTarget(url: string, root: string): ObjectStore {
  const limit = queues.get(root) ?? limitConcurrency(2)
  queues.set(root, limit)
  const run = async <T>(signal: AbortSignal | undefined, action: () => Promise<T>): Promise<T> => {
    const work = limit(() => Promise.resolve(throwIfAborted(signal)).then(action))
    try {
      return await (signal === undefined ? work : abortable(work, signal, 'backup'))
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
      const code = codeOf(error)
      throw (outageCodes.has(code) ? targetOutage : targetFault)(url, reasonOf(code), error)
    }
  }
  return {
    url,
    put: (key, parts, signal) => run(signal, async () => write(await resolved(root), key, parts)),
    get: (key, signal) => run(signal, () => read(join(root, key)).catch(ignoreErrorCode('ENOENT'))),
    list: (prefix, signal) => run(signal, () => stat(root).then(() => list(root, prefix))),
    delete: (key, signal) =>
      run(signal, async () => {
        const file = join(await resolved(root), key)
        await rm(file, { force: true })
        await rmdir(dirname(file)).catch(() => undefined) // the folder has other objects
      }),
  }
}

/** Follows symbolic links, so that writes to a network mount do not join the queue of the disk that holds the link. */
async function resolved(path: string): Promise<string> {
  return await realpath(path).catch(async () =>
    dirname(path) === path ? path : join(await resolved(dirname(path)), basename(path)),
  )
}

async function write(root: string, key: string, parts: readonly Uint8Array[]): Promise<void> {
  let file = root
  for (const name of key.split('/')) {
    // For the root of a drive, Windows reports EPERM instead of EEXIST.
    if (dirname(file) !== file) await mkdir(file, 0o700).then(() => syncDirectory(dirname(file)), ignoreErrorCode('EEXIST'))
    file = join(file, name)
  }
  const temporary = `${file}.${randomBytes(4).toString('hex')}.part`
  try {
    const handle = await openForWriting(temporary, 'wx', 0o600)
    try {
      for (const part of parts) await handle.writeFile(part)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await rename(temporary, file)
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => undefined) // report the first error
    throw error
  }
  await syncDirectory(dirname(file))
}

/** A file that is too large reads as empty, and so fails its check. */
async function read(file: string): Promise<Uint8Array> {
  return (await stat(file)).size > objectBytesMax ? new Uint8Array() : await readFile(file)
}

/** Another process may delete files meanwhile. */
async function list(root: string, prefix: string): Promise<StoredObject[]> {
  const found: StoredObject[] = []
  for (const name of (await readdir(join(root, prefix)).catch(ignoreErrorCode('ENOENT'))) ?? []) {
    const key = prefix + name
    const stats = await stat(join(root, prefix, name)).catch(ignoreErrorCode('ENOENT'))
    if (stats?.isFile()) found.push({ key, sizeBytes: stats.size, modifiedAtMs: stats.mtimeMs })
    else if (stats?.isDirectory()) for (const each of await list(root, `${key}/`)) found.push(each)
  }
  return found
}

function ignoreErrorCode(code: string): (error: unknown) => undefined {
  return (error) => {
    if (codeOf(error) !== code) throw error
  }
}

function reasonOf(code: unknown): string {
  if (code === 'ENOSPC' || code === 'EDQUOT') return `${targetFullMessage} (${code})`
  if (code === 'ENOENT' || code === 'ENOTDIR') return 'there is no such directory; create it, or mount it'
  return `the directory cannot be used (${String(code)}); check its mount, and that ${ownUser()} may read and write there`
}

/** A peer often runs as another user than the one who types the command. */
function ownUser(): string {
  try {
    return `the user ${userInfo().username}`
  } catch {
    // A container's user may have no name.
    return `the user with the id ${process.getuid?.()}`
  }
}

/**
 * The control file, `control.json`, holds the URL and key with which the CLI reaches a running peer. It normally lives in the
 * peer's directory. With a passphrase it lives in a private tmpfs directory, and only a symlink is on disk. A stolen disk then
 * holds no key, even after a crash.
 */

import { existsSync } from 'node:fs'
import { lstat, readdir, readFile, readlink, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { mkdtemp, rename, rm, symlink, writeFile } from '../../base/storage/queued-files.js'
import { certificateLifetimes } from '../../protocol/security/index.js'
import { isTmpfs, sharedMemory } from '../../runtime/drivers/process/task-files.js'
import { type StateDir, unusableDirError } from './state-dir.js'

const controlFile = 'control.json'
const memoryPrefix = 'skein-control-'

/** Whether a tmpfs is available for files that must stay off the disk. */
export function hasTmpfs(): boolean {
  return isTmpfs(sharedMemory)
}

/** True if the symlink's tmpfs directory is gone. systemd deletes a user's files from the tmpfs at the last logout. */
export async function isControlFileLost(dir: StateDir): Promise<boolean> {
  const memory = await tmpfsDirOf(dir, memoryPrefix)
  return memory !== undefined && !existsSync(memory)
}

/** Writes the URL by which CLI commands reach this running peer. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
export async function writeControlFile(dir: StateDir, url: string, location: 'disk' | 'memory'): Promise<void> {
  const file = join(dir.path, controlFile)
  const write = (to: string): Promise<void> => writeFile(to, textOf(url), { mode: 0o600, flag: 'wx' })
  try {
    const before = await tmpfsDirOf(dir, await prefixOf(dir))
    if (location === 'disk') await replace(file, write)
    else {
      await removeExpired()
      await writeToTmpfs(await prefixOf(dir), write, (memory) => replace(file, (link) => symlink(memory, link)))
    }
    if (before !== undefined) await rm(before, { recursive: true, force: true })
  } catch (cause) {
    throw unusableDirError(dir, cause)
  }
}

/** @param url if given, the file is removed only if it holds this URL: another peer may have replaced the directory */
export async function removeControlFile(dir: Pick<StateDir, 'path'>, url?: string): Promise<void> {
  if (url !== undefined && (await readControlText(dir)) !== textOf(url)) return
  // A file that holds our URL is ours, even if the directory was restored from a copy.
  const memory = await tmpfsDirOf(dir, url === undefined ? await prefixOf(dir) : memoryPrefix)
  if (memory !== undefined) await rm(memory, { recursive: true, force: true })
  await rm(join(dir.path, controlFile), { force: true })
}

/**
 * Removes an on-disk control file, left by a peer that was killed before a passphrase was set. A tmpfs symlink stays.
 * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE
 */
export async function removeOnDiskControlFile(dir: Pick<StateDir, 'path'>): Promise<void> {
  const file = join(dir.path, controlFile)
  try {
    const found = await lstat(file).catch(() => undefined) // no such file
    if (found?.isFile() === true) await rm(file, { force: true })
  } catch (cause) {
    throw unusableDirError(dir, cause)
  }
}

async function readControlText(dir: Pick<StateDir, 'path'>): Promise<string | undefined> {
  return await readFile(join(dir.path, controlFile), 'utf8').catch(() => undefined) // the file was removed
}

function textOf(url: string): string {
  return `${JSON.stringify({ url })}\n`
}

/** Removes expired control files from tmpfs. A killed peer may never restart to remove its own. */
async function removeExpired(): Promise<void> {
  for (const name of (await readdir(sharedMemory)).filter((name) => name.startsWith(memoryPrefix))) {
    const memory = join(sharedMemory, name)
    try {
      const { mtimeMs } = await stat(memory)
      if (Date.now() > mtimeMs + certificateLifetimes.clientMs) await rm(memory, { recursive: true, force: true })
    } catch {
      // Another peer removed the directory first, or it belongs to another user.
    }
  }
}

/** Writes a file into a new tmpfs directory and links to it. Cleans up on failure, since a full disk causes endless retries. */
async function writeToTmpfs(
  prefix: string,
  write: (file: string) => Promise<void>,
  link: (file: string) => Promise<void>,
): Promise<void> {
  const memory = await mkdtemp(join(sharedMemory, prefix))
  try {
    const file = join(memory, controlFile)
    await write(file)
    await link(file)
  } catch (error) {
    await rm(memory, { recursive: true, force: true })
    throw error
  }
}

/** Replaces `file` atomically with a new one, so that neither old permissions nor an old symlink carry over. */
async function replace(file: string, make: (temporary: string) => Promise<void>): Promise<void> {
  const temporary = `${file}.tmp`
  await rm(temporary, { force: true })
  try {
    await make(temporary)
    await rename(temporary, file)
  } catch (error) {
    await rm(temporary, { force: true })
    throw error
  }
}

/** Identifies the peer's directory by inode: the prefix survives a move and differs for a copy. */
async function prefixOf(dir: Pick<StateDir, 'path'>): Promise<string> {
  const { dev, ino } = await stat(dir.path, { bigint: true })
  return `${memoryPrefix}${dev}-${ino}-`
}

/** The tmpfs directory that the symlink points into. Undefined if the link points elsewhere or was copied from another peer. */
async function tmpfsDirOf(dir: Pick<StateDir, 'path'>, prefix: string): Promise<string | undefined> {
  const target = await readlink(join(dir.path, controlFile)).catch(() => undefined) // missing, or not a symlink
  if (target === undefined) return undefined
  const memory = dirname(target)
  const isOurs = dirname(memory) === sharedMemory && basename(memory).startsWith(prefix)
  return isOurs ? memory : undefined
}

/**
 * Where the control file lies: in the peer's directory. Where a passphrase seals that, it lies in memory, in a directory nobody else may
 * enter, and only a link to it is on disk: whoever takes the disk finds no key in it, however the peer ended.
 */
import { lstat, mkdtemp, readdir, readFile, readlink, rename, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { isTmpfs, sharedMemory } from '../../drivers/process/task-files.js'
import { lifetimes } from '../../security/index.js'
import { type StateDir, unusable } from './state-dir.js'

const controlFile = 'control.json'
const memoryPrefix = 'skein-control-'

/** False where what is not to touch the disk has no other place. */
export function hasMemory(): boolean {
  return isTmpfs(sharedMemory)
}

/** Says how commands reach this peer while it runs; removed at stop. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
export async function writeControlFile(dir: StateDir, url: string, place: 'disk' | 'memory'): Promise<void> {
  const file = join(dir.path, controlFile)
  const write = (to: string): Promise<void> => writeFile(to, textOf(url), { mode: 0o600, flag: 'wx' })
  try {
    const before = await memoryOf(dir, await prefixOf(dir))
    if (place === 'disk') await replace(file, write)
    else {
      await removeEnded()
      await inMemory(await prefixOf(dir), write, (memory) => replace(file, (link) => symlink(memory, link)))
    }
    if (before !== undefined) await rm(before, { recursive: true, force: true })
  } catch (cause) {
    throw unusable(dir, cause)
  }
}

/** @param url if given, it is removed only where it says that: in a directory that took the place of ours it is another peer's */
export async function removeControlFile(dir: Pick<StateDir, 'path'>, url?: string): Promise<void> {
  if (url !== undefined && (await said(dir)) !== textOf(url)) return
  // What says that is ours, also in a directory that was put back from a copy.
  const memory = await memoryOf(dir, url === undefined ? await prefixOf(dir) : memoryPrefix)
  if (memory !== undefined) await rm(memory, { recursive: true, force: true })
  await rm(join(dir.path, controlFile), { force: true })
}

/**
 * Takes away one that lies on disk, as a peer leaves it that was killed before there was a passphrase; what is in memory may stay.
 * @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE
 */
export async function removeOpenControlFile(dir: Pick<StateDir, 'path'>): Promise<void> {
  const file = join(dir.path, controlFile)
  try {
    const found = await lstat(file).catch(() => undefined) // none
    if (found?.isFile() === true) await rm(file, { force: true })
  } catch (cause) {
    throw unusable(dir, cause)
  }
}

async function said(dir: Pick<StateDir, 'path'>): Promise<string | undefined> {
  return await readFile(join(dir.path, controlFile), 'utf8').catch(() => undefined) // not there: somebody removed it
}

function textOf(url: string): string {
  return `${JSON.stringify({ url })}\n`
}

/** Takes from memory those whose certificates have ended: a peer that was killed may never be started again where it was. */
async function removeEnded(): Promise<void> {
  for (const name of (await readdir(sharedMemory)).filter((name) => name.startsWith(memoryPrefix))) {
    const memory = join(sharedMemory, name)
    try {
      const { mtimeMs } = await stat(memory)
      if (Date.now() > mtimeMs + lifetimes.clientMs) await rm(memory, { recursive: true, force: true })
    } catch {
      // Another peer was first, or it is another user's.
    }
  }
}

/** A file in a new directory in memory, which goes again when no link to it can be made: on a full disk that is tried every few seconds. */
async function inMemory(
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

/** Made anew and put in place whole: who may read the file that was there, or the one a link leads to, has no say in this one. */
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

/** Names the peer's directory, wherever it is moved to; a copy of it is another one. */
async function prefixOf(dir: Pick<StateDir, 'path'>): Promise<string> {
  const { dev, ino } = await stat(dir.path, { bigint: true })
  return `${memoryPrefix}${dev}-${ino}-`
}

/** The directory in memory that the link leads to. One that leads anywhere else is not ours to follow, nor is one that was copied with its directory. */
async function memoryOf(dir: Pick<StateDir, 'path'>, prefix: string): Promise<string | undefined> {
  const target = await readlink(join(dir.path, controlFile)).catch(() => undefined) // a file, or none
  if (target === undefined) return undefined
  const memory = dirname(target)
  const isOurs = dirname(memory) === sharedMemory && basename(memory).startsWith(prefix)
  return isOurs ? memory : undefined
}

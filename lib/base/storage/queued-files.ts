/** The functions of `node:fs/promises` that write, passed through the queue of their disk. `write-queue` says why. */
import type { RmOptions } from 'node:fs'
import fs, { type FileHandle } from 'node:fs/promises'
import { sep } from 'node:path'
import { syncDirectory as syncDirectoryNow } from './atomic-file.js'
import { retryWhileBusy } from './busy-files.js'
import { type WriteQueue, writeQueueOf } from './write-queue.js'

type Path = string | Buffer
type Write = (...args: unknown[]) => Promise<unknown>

export const chmod = queued('chmod')
export const chown = queued('chown')
export const mkdir = queued('mkdir')
export const mkdtemp = queued('mkdtemp')
export const rmdir = queued('rmdir')
export const unlink = queued('unlink')
export const writeFile = queued('writeFile')

export function appendToLog(path: string, data: Uint8Array, mode: number): Promise<void> {
  return writeQueueOf(path).runLog(() => fs.appendFile(path, data, { mode }))
}

export function symlink(target: Path, path: Path): Promise<void> {
  return writeQueueOf(path).run(() => fs.symlink(target, path))
}

export function rename(from: string, to: string): Promise<void> {
  return retryWhileBusy(() => writeQueueOf(to).run(() => fs.rename(from, to)))
}

export function syncDirectory(path: string): Promise<void> {
  return writeQueueOf(path).run(() => syncDirectoryNow(path))
}

export async function rm(path: string, options: RmOptions = {}): Promise<void> {
  const queue = writeQueueOf(path)
  // Node would delete all files of a directory at once, each on its own thread. It gets only what is left, and reports errors.
  const found = options.recursive ? await queue.run(() => fs.lstat(path)).catch(() => undefined) : undefined
  if (found?.isDirectory()) await emptyDirectory(queue, path)
  await queue.run(() => fs.rm(path, options))
}

/**
 * Opens a file whose methods that write are queued too. So is `close`, which writes on a network file system.
 * @param isLog Other writes can overtake those of `write`. So can `close`, so await them first.
 */
export async function openForWriting(
  path: Path,
  flags: string | number,
  mode: number,
  { isLog = false } = {},
): Promise<FileHandle> {
  const queue = writeQueueOf(path)
  const handle = await queue.run(() => fs.open(path, flags, mode))
  for (const name of ['appendFile', 'chmod', 'close', 'datasync', 'sync', 'truncate', 'write', 'writeFile'] as const) {
    const write = (handle[name] as Write).bind(handle)
    const run = name === 'sync' || name === 'datasync' ? 'runLong' : isLog && name === 'write' ? 'runLog' : 'run'
    Object.assign(handle, { [name]: (...args: unknown[]) => queue[run](() => write(...args)) })
  }
  return handle
}

function queued<Name extends keyof typeof fs>(name: Name): (typeof fs)[Name] {
  const write = (path: Path, ...rest: unknown[]) => writeQueueOf(path).run(() => (fs[name] as Write)(path, ...rest))
  return write as (typeof fs)[Name]
}

async function emptyDirectory(queue: WriteQueue, dir: string): Promise<void> {
  for (const entry of await queue.run(() => fs.readdir(dir, { withFileTypes: true })).catch(() => [])) {
    const path = `${dir}${sep}${entry.name}`
    if (entry.isDirectory()) await emptyDirectory(queue, path)
    await queue.run(() => (entry.isDirectory() ? fs.rmdir(path) : fs.unlink(path))).catch(() => undefined)
  }
}

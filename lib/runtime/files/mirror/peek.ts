/** Tells whether a directory is empty, and whether it holds a database, without walking all of it. */
import type { Dirent } from 'node:fs'
import { opendir, statfs } from 'node:fs/promises'
import { join } from 'node:path'

export interface DirectorySummary {
  readonly isEmpty: boolean
  /** The directory with a database's marker file, relative to the root. */
  readonly database?: string
  readonly diskBytes: number
}

/** PostgreSQL 18 keeps its data in `18/docker`. */
const depthMax = 2
/**
 * Bounds the search, so that a cache with many files is not walked. A database's own directory has few entries, and so has its
 * parent.
 */
const limits = { directories: 32, entries: 4_096 }

/** Follows no link, because tasks have made them. @param markers The names of databases' marker files. */
export async function peekAt(root: string, markers: readonly string[]): Promise<DirectorySummary> {
  const { blocks, bsize } = await statfs(root)
  const [queue, diskBytes] = [[{ path: '', depth: 0 }], blocks * bsize]
  for (const { path, depth } of queue) {
    // A task may remove a directory meanwhile.
    const entries = path === '' ? await entriesOf(root) : await entriesOf(join(root, path)).catch(() => [])
    if (path === '' && entries.length === 0) return { isEmpty: true, diskBytes }
    if (entries.some((entry) => entry.isFile() && markers.includes(entry.name)))
      return { isEmpty: false, database: path, diskBytes }
    const below = depth < depthMax ? entries.filter((entry) => entry.isDirectory()) : []
    for (const { name } of below.slice(0, limits.directories - queue.length))
      queue.push({ path: join(path, name), depth: depth + 1 })
  }
  return { isEmpty: false, diskBytes }
}

async function entriesOf(dir: string): Promise<readonly Dirent[]> {
  const entries: Dirent[] = []
  for await (const entry of await opendir(dir, { bufferSize: 256 })) if (entries.push(entry) === limits.entries) break
  return entries
}

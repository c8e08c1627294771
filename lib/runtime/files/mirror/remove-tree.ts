/** Deletes what a volume transfer replaces. Paths have one character for each byte. */
import { lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs'
import { bytesOf } from './walk.js'

export function lstatIn(path: string) {
  try {
    return lstatSync(bytesOf(path), { bigint: true, throwIfNoEntry: false })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR') return undefined
    throw error
  }
}

/** Follows no link. A mount point is emptied and stays. */
export function removeTree(path: string): void {
  const stats = lstatIn(path)
  if (stats === undefined) return
  const at = bytesOf(path)
  const isDirectory = stats.isDirectory()
  for (const name of isDirectory ? readdirSync(at, 'latin1') : []) removeTree(`${path}/${name}`)
  try {
    if (isDirectory) rmdirSync(at)
    else unlinkSync(at)
  } catch (error) {
    if (!isDirectory || (error as NodeJS.ErrnoException).code !== 'EBUSY') throw error
  }
}

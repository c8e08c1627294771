/**
 * Reads a local file or folder that a stack mounts, so that `skein stack export --kubernetes` can put it in a ConfigMap if it is
 * small enough.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { isProgram } from '../../base/windows.js'
import type { LocalFile } from '../kubernetes/index.js'

/** A ConfigMap holds 1 MiB. */
const bytesMax = 1_000_000
/** This limit also stops the walk if symbolic links form a loop. */
const entriesMax = 256

/** Undefined if the path is missing, unreadable, empty or too large. */
export function readLocalFiles(root: string): readonly LocalFile[] | undefined {
  const files: LocalFile[] = []
  const paths = ['']
  let bytes = 0
  try {
    for (const path of paths) {
      const stats = statSync(join(root, path))
      if (stats.isDirectory()) for (const name of readdirSync(join(root, path)).sort()) paths.push(posix.join(path, name))
      bytes += stats.isFile() ? stats.size : 0
      if (bytes > bytesMax || paths.length > entriesMax) return undefined
      if (!stats.isFile()) continue
      const data = readFileSync(join(root, path))
      files.push({ path, data, isExecutable: process.platform === 'win32' ? isProgram(data) : (stats.mode & 0o100) !== 0 })
    }
  } catch {
    return undefined // the export then makes an empty claim, and says so
  }
  return files.length > 0 ? files : undefined
}

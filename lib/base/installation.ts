/** Detects that a package manager has replaced skein's files under this process, which loads many of them only at first use. */
import { statSync } from 'node:fs'
import { codeOf, SkeinError } from './errors.js'

const stampAtLoad = stampOfThisFile()

export function isReplaced(): boolean {
  return stampOfThisFile() !== stampAtLoad
}

export function replacedError(who = 'this process', cause?: unknown): SkeinError<'ERR_SKEIN_REPLACED'> {
  const message = `skein's files were replaced while ${who} ran, so it cannot load more of its code; restart it`
  return new SkeinError('ERR_SKEIN_REPLACED', message, {}, { cause })
}

/** The package's bundles pass the failure of every `import()` of their own files through this function. @public */
export function explainFailedImport(error: unknown): never {
  throw ['ERR_MODULE_NOT_FOUND', 'ENOENT'].includes(String(codeOf(error))) && isReplaced()
    ? replacedError(undefined, error)
    : error
}

/**
 * Identifies this file on disk by its inode, creation time and size. The inode alone is not enough, because a new file may reuse
 * it. The other times are of no use: npm gives all files the same mtime, and a hard link changes the ctime.
 */
function stampOfThisFile(): string {
  try {
    const { ino, birthtimeMs, size } = statSync(new URL(import.meta.url))
    return `${ino} ${birthtimeMs} ${size}`
  } catch {
    return '' // the file is gone, or an app's CommonJS bundle has no `import.meta.url`
  }
}

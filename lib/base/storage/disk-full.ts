import { codeOf, messageOf, SkeinError } from '../errors.js'

/**
 * The startup error for a full disk or exceeded quota, or undefined for any other `cause`. The message is matched too, because
 * LevelDB does not pass on the system's error code.
 */
export function diskFull(file: string, cause: unknown): SkeinError<'ERR_SKEIN_STORAGE'> | undefined {
  const code = codeOf(cause)
  const isFull =
    code === 'ENOSPC' ||
    code === 'EDQUOT' ||
    /No space left on device|Disk quota exceeded|not enough space on the disk/.test(messageOf(cause))
  if (!isFull) return undefined
  const message = `${file}: the disk is full (${code === 'EDQUOT' ? code : 'ENOSPC'}): free some space there, then start this peer again`
  return new SkeinError('ERR_SKEIN_STORAGE', message, { file }, { cause })
}

import { statSync } from 'node:fs'
import { codeOf } from '../errors.js'

/**
 * The advice if access was denied by Node's permission model, or because a directory or its file belongs to another user, as after
 * a start with sudo.
 */
export function deniedAccessAdvice(dir: string, cause: unknown): string | undefined {
  if (codeOf(cause) === 'ERR_ACCESS_DENIED')
    return "Node's permission model forbids fsync in any directory, and skein needs it to keep data safe; start Node without --permission, or leave out dir"
  const own = process.geteuid?.()
  if (own === undefined || (codeOf(cause) !== 'EACCES' && codeOf(cause) !== 'EPERM')) return undefined
  for (const path of [dir, (cause as NodeJS.ErrnoException).path ?? dir]) {
    const owner: number = ownerOf(path) ?? own
    if (owner !== own)
      return `${path} belongs to ${owner === 0 ? 'root' : `user ${owner}`}, so run skein as that user, or give the directory to user ${own} with chown -R`
  }
  return undefined
}

function ownerOf(path: string): number | undefined {
  try {
    return statSync(path).uid
  } catch {
    return undefined // missing, or inside a closed directory
  }
}

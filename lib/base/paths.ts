/**
 * Paths of a client that may run on Windows, while its nodes run Linux. The form of an absolute path decides which rules apply to
 * it, so that a node's path keeps its meaning on Windows, and the rules of Windows can be tested anywhere.
 */
import native, { posix, win32 } from 'node:path'

/** True for `C:\shop`, `C:/shop` and `\\server\share`. */
export function isWindowsPath(path: string): boolean {
  return /^(?:[a-z]:[\\/]|\\\\)/i.test(path)
}

export function resolve(dir: string, path: string): string {
  return rulesOf(dir).resolve(dir, path)
}

export function dirname(path: string): string {
  return rulesOf(path).dirname(path)
}

export function basename(path: string): string {
  return rulesOf(path).basename(path)
}

/** What every path below the directory starts with. */
export function prefixOf(dir: string): string {
  return rulesOf(dir).join(dir, '/')
}

/** Always relative, also across drives, and with forward slashes. Either path may be the `nodePath` of a Windows path. */
export function relative(from: string, to: string): string {
  if (!isWindowsPath(from) && !isWindowsPath(to)) return posix.relative(from, to)
  return win32.relative(`C:${nodePath(from)}`, `C:${nodePath(to)}`).replaceAll('\\', '/')
}

/**
 * The name of a client's path in a spec. `C:\shop` becomes `/mnt/c/shop`, as in WSL, so deploys of one checkout from Windows and
 * from WSL name the same data. Other paths are returned unchanged.
 */
export function nodePath(path: string): string {
  if (!isWindowsPath(path)) return path
  const plain = win32.normalize(path.replace(/^\\\\\?\\UNC/i, '\\').replace(/^\\\\\?\\/, '')).replaceAll('\\', '/')
  return posix.resolve(plain.startsWith('//') ? `/mnt/unc${plain}` : `/mnt/${plain.charAt(0).toLowerCase()}${plain.slice(2)}`)
}

/** Resolves a path that is meant for the nodes. On Windows, `resolve` would put `/srv` on the directory's drive. */
export function resolveOnNode(dir: string, path: string): string {
  return nodePath(resolve(path.startsWith('/') ? '/' : dir, path))
}

/** Reverses `nodePath`, to read the path on this machine. */
export function localPath(path: string, platform = process.platform): string {
  const [, drive, rest = ''] = /^\/mnt\/([a-z]|unc)(?:\/(.*))?$/s.exec(path) ?? []
  if (platform !== 'win32' || drive === undefined) return path
  return win32.normalize(drive === 'unc' ? `//${rest}` : `${drive.toUpperCase()}:/${rest}`)
}

/** PowerShell and cmd.exe set no HOME. */
export function homeIn(env: Readonly<Record<string, string | undefined>>): string | undefined {
  return env.HOME ?? env.USERPROFILE
}

function rulesOf(path: string): typeof posix {
  if (isWindowsPath(path)) return win32
  return path.startsWith('/') ? posix : native
}

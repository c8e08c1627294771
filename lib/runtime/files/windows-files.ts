/** Gives files from Windows the modes, owners and links that they need on Linux. Windows reports mode 666 and owner 0 for all. */
import { open, readlink } from 'node:fs/promises'
import { dirname, isWindowsPath, relative } from '../../base/paths.js'
import { isProgram } from '../../base/windows.js'

/** The first user of a Linux laptop and of WSL. Many images run as this user, and could not write a folder of root's. */
export const usualOwner = { uid: 1000, gid: 1000 }

export async function modeByContent(file: Buffer): Promise<number> {
  const handle = await open(file)
  const { buffer } = await handle.read(Buffer.alloc(4), 0, 4, 0).finally(() => handle.close())
  return isProgram(buffer) ? 0o755 : 0o644
}

/** The target of the link at this absolute path, with one character for each byte. */
export async function readLink(file: Buffer): Promise<string> {
  if (process.platform !== 'win32') return await readlink(file, 'latin1')
  return Buffer.from(portableLink(String(file), await readlink(file))).toString('latin1')
}

/** npm and pnpm link packages with junctions, whose targets are always absolute. */
export function portableLink(file: string, target: string): string {
  if (!isWindowsPath(target)) return target.replaceAll('\\', '/')
  return relative(dirname(file), target) || '.'
}

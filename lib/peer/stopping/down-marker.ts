/** A signal carries no arguments, so `skein down` leaves a file that tells the peer to keep no container. */
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { StateDir } from '../directory/state-dir.js'

/** The name has the peer's process id, so that a file which a killed command has left means nothing to the next peer. */
const fileOf = (dir: StateDir, pid: number): string => join(dir.tasks, `down-${pid}`)

/** Without the file, as on a full disk, the peer keeps its containers and the command removes them. */
export async function withDownMarker(dir: StateDir, pid: number, stop: () => Promise<void>): Promise<void> {
  await writeFile(fileOf(dir, pid), '', { flag: 'wx' }).catch(() => undefined)
  try {
    await stop()
  } finally {
    await rm(fileOf(dir, pid), { force: true })
  }
}

export function hasDownMarker(dir: StateDir | undefined): boolean {
  return dir !== undefined && existsSync(fileOf(dir, process.pid))
}

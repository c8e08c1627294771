/**
 * `skein down` stops a peer with SIGTERM, which carries no arguments. So it first writes a marker file that tells the peer to
 * stop its containers too, even if it would normally leave them running.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { rm, writeFile } from '../../base/storage/queued-files.js'
import type { StateDir } from '../directory/state-dir.js'

/** The name contains the peer's pid, so that the next peer ignores a file left behind by a killed `skein down`. */
const fileOf = (dir: StateDir, pid: number): string => join(dir.tasks, `down-${pid}`)

/**
 * Runs `stop` while the marker exists. If it cannot be written, as on a full disk, the peer may keep its containers, and
 * `skein down` removes them itself.
 */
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

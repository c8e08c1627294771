import { join } from 'node:path'

/** The part of a peer's data directory that a driver may use. */
export function driverDirOf(peerDir: string, driver: string): string {
  return join(peerDir, 'tasks', `driver-${driver}`)
}

/** Measures the disks of the roots of a volume transfer: the volumes or paths that the mover has mounted. */
import { lstatSync, statfsSync } from 'node:fs'
import { dirname } from 'node:path'
import { walkTrees } from './walk.js'

/** The disk may also hold the peer's log and other tasks' data. This much stays free, or a twentieth of a small disk. */
const reserveBytes = 256 * 1024 * 1024

/**
 * Measures the size of each root and the free space on its disk. The container's own `/` is on the engine's disk.
 * @param nestedMounts The volumes that are mounted inside a root, by path.
 */
export function surveyDisk(roots: readonly string[], nestedMounts: ReadonlyMap<string, string>) {
  const places = roots.map((root) => (rootOrParent(root) === root ? { usedBytes: 0, disk: diskSpaceAt(root) } : null))
  for (const { entry, stats } of walkTrees(roots, nestedMounts)) {
    const location = places[Number.parseInt(entry.path, 10)]
    if (location && entry.type !== 'hard-link') location.usedBytes += Number(stats.blocks) * 512
  }
  return { places, engineDisk: diskSpaceAt('/') }
}

export function diskSpaceAt(path: string | Buffer) {
  const { bavail, blocks, bsize } = statfsSync(path)
  return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize - reserveOf(blocks * bsize) }
}

export function reserveOf(sizeBytes: number): number {
  return Math.min(reserveBytes, sizeBytes / 20)
}

export function rootOrParent(root: string): string | Buffer {
  return lstatSync(root, { throwIfNoEntry: false }) === undefined ? dirname(root) : root
}

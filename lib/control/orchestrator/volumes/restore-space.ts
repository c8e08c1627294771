/**
 * Decides which safeguards of a volume restore fit on the target's disks. The staged copy is the snapshot, fetched from another
 * node before anything is overwritten. The undo copy saves the data that will be overwritten. If only one fits, the staged copy
 * has priority.
 */
interface Disk {
  readonly sizeBytes: number
  readonly freeBytes: number
}

export interface RestoreSizes {
  readonly parts: readonly { readonly oldBytes: number; readonly newBytes: number; readonly disk: Disk }[]
  /** Holds the staged copy and the undo copy. */
  readonly engineDisk: Disk
  /** The copy is on another node. */
  readonly isRemote: boolean
  /** What must be free on the engine's disk at the end, so that the tasks can start. */
  readonly startBytes?: number
}

export interface RestoreSpace {
  /** `unstaged`: only the undo copy fits. `in-place`: neither copy fits. */
  readonly fits: 'everything' | 'no-undo' | 'unstaged' | 'in-place' | 'nothing'
  /** What is lacking for all safeguards, or with `nothing` for the new data alone. */
  readonly lackingBytes: number
}

/** A receiver wants some free space even while it overwrites, and its container takes a little. */
const marginBytes = 4 * 1024 * 1024

export function spaceForRestore({ parts, engineDisk, isRemote, startBytes = 0 }: RestoreSizes): RestoreSpace {
  const total = (key: 'oldBytes' | 'newBytes', some = parts): number => some.reduce((sum, part) => sum + part[key], 0)
  const lackingOn = ({ sizeBytes, freeBytes }: Disk, stagedBytes: number, undoBytes: number): number => {
    // Disks are told apart by their total size.
    const here = parts.filter(({ disk }) => disk.sizeBytes === sizeBytes)
    const isEngines = sizeBytes === engineDisk.sizeBytes
    const copies = isEngines ? stagedBytes + undoBytes : 0
    const written = total('newBytes', here)
    const growth = total('newBytes', here) - total('oldBytes', here)
    // The copies are written before the old data frees any space.
    const peak = copies > 0 ? copies + Math.max(0, growth) : growth
    const needed = isEngines && undoBytes + growth > 0 ? Math.max(peak, undoBytes + growth + startBytes) : peak
    return copies + written === 0 ? 0 : needed + Math.min(marginBytes, copies + written) - freeBytes
  }
  const disks = [engineDisk, ...parts.map(({ disk }) => disk)]
  const lackingFor = (stagedBytes: number, undoBytes: number): number =>
    Math.ceil(Math.max(0, ...disks.map((disk) => lackingOn(disk, stagedBytes, undoBytes))))
  const [stagedBytes, undoBytes] = [isRemote ? total('newBytes') : 0, total('oldBytes')]
  const lackingBytes = lackingFor(stagedBytes, undoBytes)
  if (lackingBytes === 0) return { fits: 'everything', lackingBytes }
  if (lackingFor(stagedBytes, 0) === 0) return { fits: 'no-undo', lackingBytes }
  if (lackingFor(0, undoBytes) === 0) return { fits: 'unstaged', lackingBytes }
  return lackingFor(0, 0) === 0 ? { fits: 'in-place', lackingBytes } : { fits: 'nothing', lackingBytes: lackingFor(0, 0) }
}

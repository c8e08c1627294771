/**
 * The sending end of a volume transfer. One pass walks the source volumes or paths (the roots), and yields the changes that the
 * receiver lacks. A transfer may make early passes while tasks still run, so that little is left for the last.
 */

import { type BigIntStats, existsSync, statfsSync } from 'node:fs'
import { displayPath, type FileExtent, isZero, type MirrorChange, PermanentMirrorError } from './changes.js'
import { isOfDatabase } from './databases.js'
import type { RemoteIndex } from './remote-index.js'
import { type FileRead, type NestedMounts, syncFileSystem, walkTrees } from './walk.js'

export interface MirrorSendOptions {
  /** Another pass may follow, so this pass prepares to skip what does not change. */
  readonly isEarly?: boolean
  /** A sparse file's entry lists its extents, which an archive needs before the data. */
  readonly withExtents?: boolean
  /** Tasks may write during this pass, and no other follows. The first file of a database gets a warning. */
  readonly isLive?: boolean
}

interface Source {
  /** Other volumes that are mounted inside a root, by entry path. */
  readonly nestedMounts?: NestedMounts
}

/**
 * The file systems whose ctime reliably shows a change: ext4, XFS and Btrfs. They update it at the first write to a mapped page
 * after a sync, which tmpfs never does.
 */
const reliableCtimeSystems = new Set([0xef53, 0x58465342, 0x9123683e])
/** A ctime is as coarse as a clock tick, or a second. A second write within that time leaves it unchanged. */
const ctimeResolutionMs = 2_000
const progressEveryMs = 250

/**
 * Makes one pass.
 * @param remote The sender's record of the receiver's files. Its methods update the record, and return the changes to send, if
 * any.
 * @throws {PermanentMirrorError}
 */
export function* sendChanges(
  roots: readonly string[],
  remote: RemoteIndex,
  options: MirrorSendOptions & Source = {},
): Generator<MirrorChange> {
  const { isEarly, withExtents, nestedMounts } = options
  if (!roots.every((root) => existsSync(root))) throw new PermanentMirrorError('the data is missing')
  let totalBytes = 0
  const obsolete = new Set(isEarly ? remote.paths() : [])
  const truncations: MirrorChange[] = []
  let seeksDatabase = options.isLive
  // A first walk finds the total size, and the receiver's files that must be removed or shortened.
  for (const found of isEarly || withExtents ? walkTrees(roots, nestedMounts) : []) {
    const { entry, usedBytes } = found
    if (seeksDatabase && isOfDatabase(found)) {
      seeksDatabase = false
      const text = `${displayPath(entry.path)} belongs to a database, and a live copy of a database may be corrupt`
      yield { type: 'warning', text, isOfDatabase: true }
    }
    totalBytes += usedBytes
    obsolete.delete(entry.path)
    truncations.push(...remote.shorten(entry))
  }
  const settledBeforeMs = Date.now() - ctimeResolutionMs
  const isCtimeReliable =
    isEarly &&
    [...roots, ...(nestedMounts?.values() ?? [])].every(
      (root) => reliableCtimeSystems.has(statfsSync(root).type) && syncFileSystem(root),
    )
  let [doneBytes, reportAtMs, hasOtherAcls] = [0, 0, false]
  const progress = (moreBytes: number): readonly MirrorChange[] => {
    if (performance.now() < reportAtMs) return []
    reportAtMs = performance.now() + progressEveryMs
    return [{ type: 'progress', doneBytes: Math.round(doneBytes + moreBytes), totalBytes }]
  }
  // The receiver checks its free space at the first progress message. Removals and truncations come next, so the old and new
  // files need not fit on its disk together.
  yield* progress(0)
  for (const path of obsolete) yield remote.remove(path)
  yield* truncations
  for (const found of walkTrees(roots, nestedMounts)) {
    const { stats, usedBytes } = found
    hasOtherAcls ||= found.hasOtherAcl
    yield* progress(0)
    const signature = found.entry.type === 'file' ? signatureOf(stats) : undefined
    // `readings` yields a file again if it was truncated while it was read. A later entry replaces an earlier one of the same
    // path, for a receiver and for tar alike.
    for (const reading of remote.isUnchanged(found.entry, signature) ? [] : found.readings()) {
      const { entry } = reading
      const extents = withExtents && entry.isSparse ? { extents: extentsOf(reading) } : undefined
      // Record the signature, with which the next pass can skip the file, only if any later write is sure to change it.
      const isSettled = isCtimeReliable && Number(stats.ctimeMs) < settledBeforeMs
      for (const change of remote.enter(entry, isSettled ? signature : undefined)) yield { ...change, ...extents }
      for (const [at, bytes] of reading.blocks()) {
        yield* remote.block(at, bytes)
        yield* progress((usedBytes * at) / entry.sizeBytes)
      }
      // The next pass corrects a file that was truncated.
      if (isEarly) break
    }
    doneBytes += usedBytes
  }
  if (hasOtherAcls)
    yield { type: 'warning', text: 'the file system has ACLs of its own kind, such as those of NFS 4, which are not copied' }
  yield* remote.end(doneBytes)
}

/** Changes whenever the file does. It uses the ctime because, unlike the mtime, no program can set it. */
function signatureOf({ ino, size, ctimeNs }: BigIntStats): string {
  return `${ino} ${size} ${ctimeNs}`
}

function extentsOf({ blocks }: FileRead): readonly FileExtent[] {
  const extents: [number, number][] = []
  for (const [at, bytes] of blocks()) {
    if (isZero(bytes)) continue
    const last = extents.at(-1)
    if (last !== undefined && last[0] + last[1] === at) last[1] += bytes.length
    else extents.push([at, bytes.length])
  }
  return extents
}

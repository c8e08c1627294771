/**
 * The replicated records of transfers, which move, snapshot (`copy`) or restore volumes and directories, and of the data copies
 * that they leave on nodes. A transfer copies in repeated passes while the tasks run, and ends with a last pass. A binding
 * records which node has a volume's data; a move switches it to the target node. `before` is a service's pre-snapshot command. A
 * retired volume is one that no task uses any more, and that is kept for a limited time.
 */

import type { InNamespace } from '../tenants/namespace.js'
import type { VolumeRetirement } from './slot-volume.js'
import { isPath, sourceOf } from './volume.js'

/** `return` reverses a move, using the data that was kept on the source node. An import ends with a `restore`. */
export type TransferKind = 'move' | 'return' | 'restore' | 'copy'

/**
 * - `preparing`: the target gets the images, or `before` runs.
 * - `copying`: passes while the tasks run.
 * - `stopping`: the tasks stop, and no other starts.
 * - `syncing`: the last pass.
 * - `starting`: the binding has switched, and the tasks are not healthy yet.
 */
export type TransferPhase = 'preparing' | 'copying' | 'stopping' | 'syncing' | 'starting' | 'done' | 'failed' | 'cancelled'

export interface NodeRef {
  readonly node: string
  readonly nodeName: string
}

/** One volume or outermost path that is copied. */
export interface TransferPart {
  readonly source: string
  /** For a volume that the target creates. */
  readonly labels?: Readonly<Record<string, string>>
  /** A restore writes over the data that is bound to the target. */
  readonly overwrites?: boolean
  /** For a restore of some of a copy's parts: the position of this part in the copy. */
  readonly index?: number
  /** For a restore of a retired volume: that volume's name in the engine. */
  readonly origin?: string
}

/**
 * What the passes of a restore over existing data copy.
 * - `fetch`: the copy to the target, while the tasks run.
 * - `save`: the present data into the undo copy. Its last pass follows the stop of the tasks.
 * - `write`: the new data over the present data.
 * - `revert`: the undo copy over what `write` has left, after a failure or a cancellation.
 */
export type RestoreLeg = 'fetch' | 'save' | 'write' | 'revert'

/** How a restore protects the data that it overwrites. */
export interface RestoreSafeguards {
  /** The copy is fetched into a volume of the target first. */
  readonly isStaged: boolean
  /** The sources that the undo copy holds. Empty if there is no undo copy. */
  readonly saved: readonly string[]
}

export interface TransferPlan {
  readonly id: string
  readonly kind: TransferKind
  /** The bindings, sorted. */
  readonly names: readonly string[]
  readonly parts: readonly TransferPart[]
  readonly from: NodeRef
  readonly to: NodeRef
  /** The data copy that a restore reads, or to which a move returns. */
  readonly spare?: string
  /** For a copy: the id of the task in which its service's `before` runs. */
  readonly task?: string
  /** For a snapshot: how many snapshots to retain. Without it, the snapshot serves one export and then expires. */
  readonly keep?: number
  /** For a scheduled copy: the wall clock time at which it began. */
  readonly scheduledAtMs?: number
  /** For a restore over existing data. */
  readonly safeguards?: RestoreSafeguards
  /** For a restore: what its operator should know before a task stops. */
  readonly warnings?: readonly string[]
  /** For a move: the stack that changes its node with the data, and those of its project files that `to` has. */
  readonly stack?: InNamespace & { readonly stack: string; readonly has: readonly string[] }
}

/** What it took to make a snapshot. */
export interface SnapshotCosts {
  /** How long the tasks were paused. If the last pass was repeated, the longest of the pauses. */
  readonly pausedMs?: number
  /** The number of older snapshots that were deleted for space, and what a restore on the snapshot's node still lacks. */
  readonly shortage?: { readonly deleted: number; readonly lackingBytes: number }
}

/** The replicated record. */
export interface Transfer extends TransferPlan, InNamespace, SnapshotCosts {
  readonly phase: TransferPhase
  /** Rises with each pass and each phase. A node begins only the current pass, and only the current pass can end the transfer. */
  readonly pass: number
  /** The last pass had so little to send that the tasks may stop. */
  readonly isCaughtUp: boolean
  /** How often the tasks were stopped without the transfer completing. */
  readonly interruptions: number
  readonly copiedBytes: number
  readonly totalBytes: number
  /** Why it waits or has failed, as text that `legacy-text/transfer` formats. */
  readonly reason: string
  /** Paths that the tasks can see but that the last pass did not copy. */
  readonly omissions?: readonly string[]
  /** While `starting`: the id of a task that has failed on the target. */
  readonly failedTask?: string
  /** Set with `safeguards`. */
  readonly leg?: RestoreLeg
  /** How the restore ends after its `revert`. */
  readonly outcome?: { readonly phase: 'failed' | 'cancelled'; readonly reason: string }
  /** For a snapshot: it is pinned, and retention deletes no other snapshot because of it. */
  readonly isPinned?: boolean
  /** For a finished manual snapshot: the ids of the snapshots that retention has deleted because of it. */
  readonly displaced?: readonly string[]
  readonly startedAtMs: number
  readonly phaseAtMs: number
}

/**
 * Data on a node that no task runs on.
 * - `copy`, `upload`: a state of the data, in a volume of its own.
 * - `source`: what a move has left, until the tasks are healthy.
 * - `replaced`: what a restore or a return has left, and a directory that has moved. It may be newer than the bound data, so only an
 *   operator discards it. With `retired`, a slot's own volume that has lost its task.
 * - `partial`: what a transfer has written before it failed.
 */
export type DataCopyKind = 'copy' | 'upload' | 'source' | 'replaced' | 'partial'

export interface DataCopy extends NodeRef, InNamespace, SnapshotCosts {
  /** The id of the transfer that made it. */
  readonly id: string
  readonly kind: DataCopyKind
  readonly names: readonly string[]
  readonly sources: readonly string[]
  readonly sizeBytes: number
  readonly atMs: number
  /** For each source, a marker that distinguishes this data from a later volume or directory of the same name. */
  readonly marks?: Readonly<Record<string, string>>
  readonly expiresAtMs?: number
  /** Of a `copy`: the retention under which it was taken. */
  readonly keep?: number
  /** Of a `copy`: whether a schedule took it. Absent below level 7, and with `isFound`. */
  readonly isScheduled?: boolean
  /** Of a `copy`: retention neither deletes nor counts it. */
  readonly isPinned?: boolean
  /** Of a `copy`: the cluster knows it only from the metadata on its node. */
  readonly isFound?: boolean
  /** An upload that has not arrived completely. */
  readonly isOpen?: boolean
  /** An upload that is written under the data's usual name: see `features/volumes/transfers/in-place`. */
  readonly isInPlace?: boolean
  /** Of a `source`: a task has been given the data on the target. */
  readonly isTried?: boolean
  /** Of a `copy`: what a restore has overwritten. It has `expiresAtMs`, counts towards no quota or `keep`, and blocks no removal. */
  readonly isUndo?: boolean
  /** It counts towards no quota, and blocks no removal. */
  readonly retired?: VolumeRetirement
  /** Marks the data for deletion by its node. The flag is never cleared. */
  readonly isDropped?: boolean
}

/**
 * A node closes its session of a transfer after this long without use. That is long enough for a task's stop and an election.
 * After it, the next pass has to read the target's files again.
 */
export const sessionIdleMs = 300_000

export function isFinalPhase(phase: TransferPhase): boolean {
  return phase === 'done' || phase === 'failed' || phase === 'cancelled'
}

/** True while the transfer is in progress and has not yet switched the binding. */
export function isActive({ phase }: Pick<Transfer, 'phase'>): boolean {
  return phase === 'preparing' || phase === 'copying' || phase === 'stopping' || phase === 'syncing'
}

/** True while no task that uses the transfer's data may start. */
export function blocksTaskStarts({ kind, phase }: Transfer): boolean {
  return kind !== 'copy' && (phase === 'stopping' || phase === 'syncing')
}

/** True if the data is stored in a separate volume, and not under its usual name. */
export function isStoredSeparately({ kind, isInPlace }: Pick<DataCopy, 'kind' | 'isInPlace'>): boolean {
  return kind === 'copy' || (kind === 'upload' && !isInPlace)
}

/** True if `inner` is the same volume or path as `outer`, or lies in it. */
export function isWithin(inner: string, outer: string): boolean {
  return inner === outer || (isPath(outer) && inner.startsWith(outer === '/' ? outer : `${outer}/`))
}

export function sourcesOverlap(a: string, b: string): boolean {
  return isWithin(a, b) || isWithin(b, a)
}

/** The volumes and the outermost paths of these bindings. */
export function outermostOf(names: readonly string[]): readonly string[] {
  const sources = [...new Set(names.map(sourceOf))]
  return sources.filter((source) => !sources.some((other) => other !== source && isWithin(source, other)))
}

export function sharesName(a: Pick<DataCopy, 'names'>, b: Pick<DataCopy, 'names'>): boolean {
  return a.names.some((name) => b.names.includes(name))
}

export function coversNames(outer: Pick<DataCopy, 'names'>, inner: Pick<DataCopy, 'names'>): boolean {
  return inner.names.every((name) => outer.names.includes(name))
}

/** Such as `5 min`, for the age of a copy. */
export function ageText(ageMs: number): string {
  const seconds = Math.max(0, Math.floor(ageMs / 1000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)} h` : `${Math.floor(seconds / 86_400)} days`
}

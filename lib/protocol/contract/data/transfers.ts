/**
 * The public types and RPC declarations for moving, snapshotting, exporting and restoring the data of volumes. The API calls a
 * snapshot a "copy". A volume or host path is "bound" to the node that has its data. `../define.ts` explains the fields of a
 * declaration.
 */

import * as v from 'valibot'
import type { RestoreLeg, TransferKind, TransferPhase } from '../../../model/data/transfer.js'
import type { TransferReason } from '../../../model/reasons/transfer.js'
import type { WarningListener } from '../../../model/warning.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { shortText } from '../schemas.js'

/** A move, a copy or a restore. */
export interface VolumeTransfer {
  /** Also the id of the copy that it takes. */
  readonly id: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** `return` takes a move back. An import ends with a `restore`. */
  readonly kind: TransferKind
  /** The volumes and bound paths that are transferred together. */
  readonly volumes: readonly string[]
  /** The name of the node that sends. */
  readonly from: string
  /** The name of the node that receives. */
  readonly to: string
  /** From `starting` on, the data is bound to `to`. */
  readonly phase: TransferPhase
  /** The bytes copied so far in the first round of copying. */
  readonly copiedBytes: number
  /** The size of the data, without holes. 0 until it is known. */
  readonly totalBytes: number
  /** Why it waits or has failed. For a restore that is `done`, other data that a task still lacks. May be empty. */
  readonly reason: string
  /** `reason` for programs. Absent if that is empty. */
  readonly cause?: TransferReason
  /** Says what the tasks see and the transfer leaves out, such as ACLs. */
  readonly omissions?: readonly string[]
  /** The id of a task that has failed with the data on `to`. */
  readonly failedTask?: string
  /** Set for a copy that a service's `backup` has begun. */
  readonly isScheduled?: boolean
  /** Set for a copy that retention never deletes. */
  readonly isPinned?: boolean
  /** What retention means for a manual copy. Absent if it is pinned. */
  readonly retention?: {
    /** The copy is deleted once its volumes have this many newer ones. */
    readonly keep: number
    /** When the schedule will have taken that many. Manual copies bring this forward. Absent without a schedule. */
    readonly expiresAt?: Date
    /** The ids of the older copies that are deleted when this one is complete. */
    readonly displaces: readonly string[]
  }
  /** How long a copy has paused the tasks. Absent if none was paused. */
  readonly pausedMs?: number
  /** What a restore over existing data is copying now. */
  readonly leg?: RestoreLeg
  /** What to know before it changes data, such as that a restore cannot be undone. */
  readonly warnings?: readonly string[]
  /** The intact volumes in a restore's copy that stay as they are, because `all` was not set. */
  readonly untouched?: readonly string[]
  /** The data that a restore overwrites, with size 0 until it is saved. Restoring this copy with `force` and `all` brings it back. */
  readonly undo?: SpareCopy
  /** When it began. */
  readonly startedAt: Date
}

/** A snapshot, or other volume data on a node that no task is using. */
export interface SpareCopy {
  /** Names it in `restore`, `export` and `discard`. */
  readonly id: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** `source`: kept by a move until its tasks are healthy. `replaced`: left by a restore, or a directory that has moved. `upload`: of an unfinished import. `undo`: overwritten by a restore. */
  readonly kind: 'copy' | 'source' | 'replaced' | 'upload' | 'undo'
  /** The volumes and bound paths that it holds. */
  readonly volumes: readonly string[]
  /** The name of the node that has it. */
  readonly nodeName: string
  /** The size of the data in bytes, not counting holes in sparse files. */
  readonly sizeBytes: number
  /** When the data was in this state. */
  readonly takenAt: Date
  /** Set for a `replaced` one that was an image's VOLUME or an anonymous volume. It can be restored into any volume. */
  readonly isRetired?: boolean
  /** Set for a snapshot that retention never deletes. */
  readonly isPinned?: boolean
  /** When it is deleted, if it goes by itself. */
  readonly expiresAt?: Date
}

/** Options of a call that begins a transfer. An abort or a deadline ends only the wait. */
export interface TransferCall extends Call {
  /**
   * Returns when the transfer is done, not when it is recorded. Default false. `deadlineMs` then covers the wait, and has no default.
   * @throws ERR_SKEIN_PRECONDITION (it failed or was cancelled, or a task fails on the new node), ERR_SKEIN_TIMEOUT
   */
  readonly wait?: boolean | undefined
  /** Called during the wait, whenever the transfer has changed. */
  readonly onProgress?: ((transfer: VolumeTransfer) => void) | undefined
}

/** The node to which a volume is restored, and whether the restore is forced. */
export interface RestoreCall extends TransferCall {
  /** The node that gets the data. Default: the volume's node if it can run the tasks, or else another. */
  readonly to?: string | undefined
  /** Replaces data that is intact, and keeps it as an `undo` copy if there is disk space. */
  readonly force?: boolean | undefined
}

/** Where `volumes.import` unpacks an archive, what it accepts, and how it reports progress. */
export interface ImportCall extends Omit<RestoreCall, 'wait'> {
  /** With false, returns once the archive has arrived and its restore is recorded. Default true. */
  readonly wait?: boolean | undefined
  /** Accepts symbolic links that lead outside the archive. Nothing is ever written through a link. */
  readonly outsideLinks?: boolean | undefined
  /** Called with the bytes of the archive that have been read. */
  readonly onBytes?: ((doneBytes: number) => void) | undefined
  /** Called with what the archive holds and the import leaves out, such as ACLs. */
  readonly onWarning?: WarningListener | undefined
}

/** Chooses the data that `volumes.export` archives, and follows its progress. */
export interface ExportCall extends Pick<TransferCall, 'signal' | 'onProgress'> {
  /** Exports the copy with this id, or the `newest`, and leaves the tasks alone. */
  readonly copy?: string | undefined
  /** Reads the files while tasks write them. This needs no disk space for a snapshot, but may tear a database. */
  readonly live?: boolean | undefined
  /** Called with the bytes that have been read, and the size of the data. */
  readonly onBytes?: ((doneBytes: number, totalBytes: number) => void) | undefined
  /** Called with what the tasks see and the archive leaves out, such as ACLs. */
  readonly onWarning?: WarningListener | undefined
}

/** The calls of `cluster.volumes` that move, copy and restore data. */
export interface VolumeTransfers {
  /**
   * Moves a volume or a bound path to a node, with the data that the same tasks mount. A repeated call finds the move under way.
   * It needs `force` if one of those tasks also writes to a path of its host, which stays behind.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_ALREADY_EXISTS (the node has such a volume), ERR_SKEIN_PRECONDITION
   */
  move(name: string, node: string, o?: TransferCall & { readonly force?: boolean | undefined }): Promise<VolumeTransfer>
  /** Binds the data to the source that a move has kept. What the tasks have written since stays on the other node. */
  moveBack(name: string, o?: TransferCall): Promise<VolumeTransfer>
  /**
   * Cancels a volume's transfer before the tasks switch to the new data. A cancelled restore reverts what it has overwritten.
   * @throws ERR_SKEIN_PRECONDITION
   */
  cancel(name: string, o?: Call): Promise<VolumeTransfer>
  /** Lists the transfers under way, and the last of each volume. */
  transfers(o?: Call): Promise<List<VolumeTransfer>>
  /** Takes a snapshot of a volume now, as a service's `backup` schedule does. Retention deletes it later, unless `pin` is set. */
  copy(
    name: string,
    o?: TransferCall & { readonly to?: string | undefined; readonly pin?: boolean | undefined },
  ): Promise<VolumeTransfer>
  /**
   * Keeps a snapshot until it is unpinned or discarded. It no longer counts towards `keep`.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_OVER_QUOTA
   */
  pin(id: string, o?: Call): Promise<void>
  /** Returns a pinned snapshot to retention, so that the volume's next snapshot may delete it. @throws ERR_SKEIN_NOT_FOUND */
  unpin(id: string, o?: Call): Promise<void>
  /** Lists the snapshots and other unused volume data, newest first. With `retired`, lists the retired volumes instead. */
  copies(o?: Call & { readonly retired?: boolean | undefined }): Promise<List<SpareCopy>>
  /**
   * Deletes a snapshot or other unused volume data, as soon as its node responds.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (it is being restored)
   */
  discard(id: string, o?: Call): Promise<void>
  /**
   * Starts the tasks on the newest copy, or on the one with the id `copy`. The copy's other volumes return too if they are lost,
   * or with `all`.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_ALREADY_EXISTS (the data is intact, and `force` is not set), ERR_SKEIN_PRECONDITION
   */
  restore(
    name: string,
    o?: RestoreCall & { readonly copy?: string | undefined; readonly all?: boolean | undefined },
  ): Promise<VolumeTransfer>
  /** Yields a tar archive of one state of the data. While tasks write it, a copy is taken first. */
  export(name: string, o?: ExportCall): AsyncIterable<Uint8Array>
  /** Writes that archive to a file, and resolves with its size. A repeated call goes on with `FILE.part`. */
  exportFile(name: string, file: string, o?: ExportCall): Promise<number>
  /**
   * Fills a volume from a tar archive, which may be gzipped, and waits as `restore` does. A repeated call sends only what is missing.
   * @throws ERR_SKEIN_INVALID_OPTION (the archive is damaged, or leads outside its directory), and the errors of `restore`
   */
  import(name: string, archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>, o?: ImportCall): Promise<VolumeTransfer>
}

const name = v.pipe(v.string(), v.nonEmpty('expected at least one character'), v.maxLength(4_400))
const optionalText = v.optional(shortText)
const bytesUpTo = (most: number) =>
  v.pipe(
    v.custom<Uint8Array>((value) => value instanceof Uint8Array, 'expected bytes'),
    v.maxLength(most),
  )
const forDeployers = { access: 'operators', keyRole: 'deployer' } as const
const transferWrite = { ...forDeployers, result: returns<VolumeTransfer>(), effect: 'write' } as const
const streams = { ...forDeployers, result: returns<Uint8Array>(), effect: 'stream', servedBy: 'leader' } as const

/** The size limit of `have`, the digests of what a resumed export has already received. It is enough for 256 GiB. */
export const haveBytesMax = 4 * 1024 * 1024
export const feedBytesMax = 1024 * 1024

/** @internal */
export const transferMethods = {
  'volumes.move': defineMethod({
    ...transferWrite,
    target: ['name'],
    params: v.strictObject({ name, node: shortText, force: v.optional(v.boolean()) }),
  }),
  'volumes.moveBack': defineMethod({ ...transferWrite, target: ['name'], params: v.strictObject({ name }) }),
  'volumes.cancel': defineMethod({ ...transferWrite, target: ['name'], params: v.strictObject({ name }) }),
  'volumes.restore': defineMethod({
    ...transferWrite,
    target: ['name'],
    params: v.strictObject({ name, copy: optionalText, to: optionalText, force: v.boolean(), all: v.optional(v.boolean()) }),
  }),
  /** With `forExport`, the response is null unless a task writes the data. */
  'volumes.copy': defineMethod({
    ...forDeployers,
    params: v.strictObject({ name, to: optionalText, forExport: v.boolean(), pin: v.optional(v.boolean()) }),
    result: returns<VolumeTransfer | null>(),
    target: ['name'],
  }),
  /** Begins to move all data off the node, in every namespace. The response has the moves that are under way. */
  'volumes.evacuate': defineMethod({
    ...forDeployers,
    keyRole: 'clusterAdmin',
    params: v.strictObject({ node: shortText }),
    result: returns<readonly VolumeTransfer[]>(),
    target: ['node'],
  }),
  'volumes.transfer': defineMethod({
    ...forDeployers,
    params: v.strictObject({ id: shortText }),
    result: returns<VolumeTransfer>(),
    effect: 'read',
  }),
  'volumes.transfers': defineMethod({
    ...forDeployers,
    result: returns<List<VolumeTransfer>>(),
    effect: 'read',
    stale: 'marked',
  }),
  'volumes.copies': defineMethod({
    ...forDeployers,
    params: v.strictObject({ retired: v.optional(v.boolean()) }),
    result: returns<List<SpareCopy>>(),
    effect: 'read',
    stale: 'marked',
  }),
  'volumes.discard': defineMethod({
    ...forDeployers,
    params: v.strictObject({ id: shortText }),
    target: ['id'],
  }),
  'volumes.pin': defineMethod({
    ...forDeployers,
    params: v.strictObject({ id: shortText, isPinned: v.boolean() }),
    target: ['id'],
  }),
  /** Frames with the pieces of a tar archive. */
  'volumes.export': defineMethod({
    ...streams,
    params: v.strictObject({ name, copy: optionalText, live: v.boolean(), have: bytesUpTo(haveBytesMax) }),
    audit: 'always',
  }),
  /** Responds with the id of an upload, which `volumes.restore` takes once it is complete. */
  'volumes.upload': defineMethod({
    ...forDeployers,
    params: v.strictObject({ name, to: optionalText, force: v.boolean() }),
    result: returns<string>(),
    target: ['name'],
  }),
  /** Streams a description of the data that the upload already has. The offsets of `volumes.feed` then start at 0. */
  'volumes.inventory': defineMethod({ ...streams, params: v.strictObject({ id: shortText }) }),
  /** Empty data completes the upload. */
  'volumes.feed': defineMethod({
    ...forDeployers,
    params: v.strictObject({ id: shortText, offset: v.pipe(v.number(), v.safeInteger()), data: bytesUpTo(feedBytesMax) }),
    target: ['id'],
    audit: 'refusals',
  }),
  /**
   * Called by the node `ref` for permission before it writes a pass (one round of copying), or, without `pass`, before it deletes
   * a copy of the data.
   */
  'volumes.confirm': defineMethod({
    params: v.strictObject({ ref: shortText, id: shortText, pass: v.optional(v.number()) }),
    result: returns<boolean>(),
    effect: 'read',
    access: 'agents',
    keyRole: 'none',
  }),
}

/**
 * The calls with which the leader has nodes move, snapshot and restore volumes. Data is copied in numbered passes, directly
 * between nodes: the sender creates an offer, which is an address with an access token, and the receiver reads from it.
 */

import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import type { Scoped } from '../../model/tenants/scope.js'
import type { RootLook } from '../files/mirror/commands.js'

/**
 * A location of data: a volume or a host path. In a volume that holds a snapshot, `part` numbers the volumes and paths that were
 * copied.
 */
export interface DataPlace {
  /** The volume's name in the engine, or an absolute path on the node. */
  readonly source: string
  /** For a snapshot, the index of the copied volume or path within it. Absent for live data. */
  readonly part?: number
  /** Only this folder of the volume or path is meant. */
  readonly folder?: string
  /** The image volumes that are mounted inside this volume or path, and are copied with it. */
  readonly inner?: readonly InnerVolume[]
  /** For a volume that has to be created. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** The data that is there already may be written over. */
  readonly overwrites?: boolean | undefined
}

/**
 * The volume for an image's VOLUME path that is mounted inside another volume or path, in the container of one slot (replica).
 * Its data is read and written as a part of that outer location.
 */
export interface InnerVolume extends Scoped {
  /** `SERVICE.SLOT` */
  readonly slot: string
  /** The mount point in the container. */
  readonly path: string
  /** The slot's retired volumes, which its next task does not get. */
  readonly retired?: readonly string[]
  /** The mount point, relative to the outer location. */
  readonly below: string
}

/** Grants access to a data stream on a node. Anyone who holds the offer may use it. */
export interface DataOffer {
  /** The id of the node that serves the data. */
  readonly node: string
  /** The `host:port` of that node. */
  readonly address: string
  /** A random token that identifies the offer and authorizes its use. */
  readonly ticket: string
}

/** The state in which a copy pass needs the containers that write the data: running, stopped, or paused during the pass. */
export type Stillness = 'running' | 'stopped' | 'paused'

/** The progress of one copy pass of a volume transfer. */
export interface PassReport {
  /** The bytes that the pass has processed so far. */
  readonly doneBytes: number
  /** The total size of the data, in bytes. */
  readonly totalBytes: number
  /** Set once the pass is on the disk. */
  readonly changedBytes?: number
  /** What the pass has left out. */
  readonly warning?: string
  /** Why the pass failed. `isFinal` means that a retry would fail in the same way. */
  readonly failure?: { readonly why: string; readonly isFinal: boolean }
}

/** The size and free space of a file system. Two with the same size count as the same. */
export interface DiskRoom {
  /** The total size of the file system, in bytes. */
  readonly sizeBytes: number
  /** What a transfer may still write. Negative if the disk's reserve is in use. */
  readonly freeBytes: number
}

/** What a restore has to know of a node before it begins. */
export interface DataSurvey {
  /** For each location, the space that it takes. Null if it is missing. */
  readonly places: readonly ({ readonly usedBytes: number; readonly disk: DiskRoom } | null)[]
  /** The disk of new volumes. */
  readonly engineDisk: DiskRoom
  /** The node starts no task unless `engineDisk` has this much of `freeBytes`. */
  readonly startBytes?: number
  /** A running container that mounts a location, and is not a task of this node. */
  readonly stranger?: string
}

/** The transfer or snapshot that a call belongs to, and the data that it covers. */
interface Work {
  /** The id of a transfer or of a snapshot. */
  readonly id: string
  /** The volumes and paths on this node. */
  readonly places: readonly DataPlace[]
}

/** The engine calls that move, snapshot and restore volumes. Each member is a pair of parameters and result. */
export interface DataCalls {
  /**
   * Checks whether each location holds data, even where the peer's user has no access. An existing volume counts as `data`,
   * unless a `folder` of it is named.
   */
  lookAtData: [Pick<Work, 'places'>, readonly RootLook[]]
  /** Gets the image of a task that is about to come. With `withVolumes`, the node responds with its VOLUME paths. */
  fetchImage: [
    { readonly task: string; readonly spec: ResolvedServiceSpec['task']; readonly withVolumes?: true },
    readonly string[] | null,
  ]
  /** Measures the volumes and paths by walking all their files. */
  surveyData: [Pick<Work, 'places'>, DataSurvey]
  /** Verifies a whole snapshot against its checksum. The result describes the mismatch, or is null. */
  checkCopy: [Pick<Work, 'places'>, string | null]
  /** Lets the holder of the offer read this pass. */
  offerPass: [Work & { readonly pass: number; readonly stillness: Stillness }, DataOffer]
  /** Begins the pass when the earlier ones have ended, if the leader then confirms it. `seals` adds a checksum to a snapshot. */
  startPass: [
    Work & { readonly pass: number; readonly from: DataOffer; readonly bytesMax?: number | undefined; readonly seals?: boolean },
    null,
  ]
  /** Waits up to a second for the end of the pass. */
  readPass: [{ readonly id: string; readonly pass: number }, PassReport]
  /** Asks the sender for how many milliseconds its last pass has paused containers, or 0. Optional. */
  readPause: [{ readonly id: string }, number]
  /** Creates an offer for uploading data. Reading it lists the files that are there, and writing to it applies the changes. */
  offerUpload: [Work & { readonly bytesMax?: number | undefined }, DataOffer]
  /** Ends the passes and offers of this id. */
  endData: [{ readonly id: string }, null]
  /** Deletes a snapshot, if the leader confirms it. With `onlyOwn`, a volume must have been created under this id. */
  discardData: [Work & { readonly onlyOwn: boolean }, null]
}

/** What a node that copies data needs from its peer. */
export interface DataHost {
  /** Lets other nodes read and write data through `served`, until the result is disposed. */
  offer(served: {
    read(params: unknown, signal: AbortSignal): AsyncIterable<Uint8Array>
    write(params: unknown, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<unknown>
  }): DataOffer & Disposable
  /** Streams the data that a node has offered. `params` is passed to the offer's `read`. */
  read(offer: DataOffer, params: unknown, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Streams data to a node's offer, and resolves with the result of the offer's `write`. */
  write(offer: DataOffer, params: unknown, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<unknown>
  /**
   * Asks the leader whether this pass, or without `pass` the deletion, is still wanted. The request may have come from a former
   * leader.
   */
  confirm(id: string, pass: number | undefined, signal: AbortSignal): Promise<boolean>
}

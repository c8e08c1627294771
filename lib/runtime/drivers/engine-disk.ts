/** The calls with which the leader gets the disk usage of a node's volumes, and labels the volume snapshots on that node. */

/** The measured size of one volume or path, and the services that write to it. */
export interface MeasuredData {
  /** A volume's name in the engine, or a path. */
  readonly source: string
  /** Absent while the size is unknown. */
  readonly sizeBytes?: number
  /** The ids of the services that have a container that may write the data. Services of the `default` namespace may be left out. */
  readonly writers: readonly string[]
  /** The ids of their tasks that had no part in the last change of the size. */
  readonly idleTasks?: readonly string[]
}

/** The sizes of a node's volumes, and the services that were filling its disk. */
export interface DiskReport {
  /** The latest measurement of each volume and path. */
  readonly data: readonly MeasuredData[]
  /** The ids of the services whose tasks wait, because one of them was filling the disk. */
  readonly fillers: readonly string[]
}

/** The engine calls that measure volumes and label snapshots. Each member is a pair of parameters and result. */
export interface DiskCalls {
  /**
   * The latest sizes of the volumes and paths in `sources`, and of all volumes of `clusters`, whose first id is the present
   * cluster's. The node decides when it measures again.
   * `isAwaited` means that tasks are waiting for a size to fall, so data is also measured whenever a container that writes it
   * exits.
   */
  measureData: [
    { readonly sources: readonly string[]; readonly clusters: readonly string[]; readonly isAwaited: boolean },
    DiskReport,
  ]
  /** Stores the description of a complete snapshot, so that `listVolumes` shows it. */
  noteCopy: [{ readonly id: string; readonly note: string }, null]
}

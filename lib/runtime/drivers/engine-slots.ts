/**
 * The calls with which the leader manages a node's slot volumes. A slot volume holds an image's VOLUME, or
 * an anonymous volume, for one replica such as `web.2`. A retired one is no longer given to tasks, but is not yet deleted.
 */

/** A volume that holds an image's own VOLUME, or an anonymous volume, for one slot. */
export interface FoundVolume {
  /** The name of the volume that has the data. */
  readonly name: string
  /** The service's id. */
  readonly service: string
  /** 0 for a global service. */
  readonly slot: number
  /** In the container. */
  readonly path: string
  /** True for an anonymous volume in the spec, and false for an image's VOLUME. */
  readonly isAnonymous: boolean
  /** A task of this cluster created the volume. */
  readonly isOurs: boolean
  /** When the engine created the volume, in milliseconds since 1970. */
  readonly createdAtMs: number
  /** The `skein.task.id` of each container that mounts it, running or not. An empty string stands for another tool's container. */
  readonly users: readonly string[]
}

/** What a volume holds. If the node cannot tell, it counts as `data`. */
export interface VolumeLook {
  /** Whether the volume is missing, is empty, or holds data. */
  readonly state: 'missing' | 'empty' | 'data'
  /** The directory with a database's marker file, relative to the volume. An empty string means the volume's root. */
  readonly database?: string
  /** The size of the data in bytes. Absent unless it was measured. */
  readonly sizeBytes?: number
  /** The size of the volume's disk. */
  readonly diskBytes?: number
}

/** The engine calls for image volumes and anonymous volumes. Each member is a pair of parameters and result. */
export interface SlotCalls {
  /**
   * Lists the volumes of all slots, or of `SERVICE.SLOT`. From the first call on, the node deletes none of them by itself.
   * Null if the driver has no such calls.
   */
  findSlotVolumes: [{ readonly slot?: string }, readonly FoundVolume[] | null]
  /**
   * Inspects volumes, with one result for each name. With `routine`, a node for which an inspection is costly may repeat an
   * earlier response. `fresh` always inspects again, and `full` also measures sizes.
   */
  lookAtVolumes: [{ readonly names: readonly string[]; readonly depth: 'routine' | 'fresh' | 'full' }, readonly VolumeLook[]]
  /** Names the volumes of stopped services, which the engine must not count as unused. It replaces the last list. */
  holdVolumes: [{ readonly names: readonly string[] }, null]
  /** Names the retired volumes that the node deletes when its disk runs low, in this order. It replaces the last list. */
  noteRetired: [{ readonly names: readonly string[] }, null]
}

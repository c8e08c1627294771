/** What the cluster records about the disk of a node. */

/** From this level on, sizes are recorded, and the list of copies follows the engines. */
export const disksLevel = 6

export interface DataSize {
  /** The name of a binding, or of an unbound volume in the engine. */
  readonly name: string
  readonly sizeBytes: number
}

/** A service that may not write on the node: its namespace is over `volumeBytes`, or its task was filling the disk. */
export interface WriteHold {
  readonly service: string
  readonly cause: 'quota' | 'disk'
}

/** A node without data and holds has no record. */
export interface DiskRecord {
  readonly node: string
  /** `atMs` is the time at which the size was recorded. */
  readonly sizes: readonly (DataSize & { readonly atMs: number })[]
  readonly holds: readonly WriteHold[]
}

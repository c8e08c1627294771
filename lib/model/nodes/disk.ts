/** What the cluster records about the disk of a node. */

export interface DataSize {
  /** The name under which the cluster tracks the data (its binding), or the Docker name of an untracked volume. */
  readonly name: string
  readonly sizeBytes: number
}

/** A service that may not write on the node: its namespace is over `volumeBytes`, or its task was filling the disk. */
export interface WriteHold {
  readonly service: string
  readonly cause: 'quota' | 'disk'
}

/** A node with neither data nor write holds has no record. */
export interface DiskRecord {
  readonly node: string
  /** `atMs` is the time at which the size was recorded. */
  readonly sizes: readonly (DataSize & { readonly atMs: number })[]
  readonly holds: readonly WriteHold[]
}

/** What all objects of the cluster and their lists have in common. */

/** Raft index of the last change; opaque, comparable. */
export type Version = number

/** The id, version and dates that stored objects have in common. */
export interface Meta {
  /** Chosen by the cluster. Unlike a name, it stays with this one object. */
  readonly id: string
  /** The namespace of an object that belongs to one. Absent in `default`. */
  readonly namespace?: string
  /** Changes with each write of the object. */
  readonly version: Version
  /** When the object was created. */
  readonly createdAt: Date
  /** When the object was last written. */
  readonly updatedAt: Date
  /** True if the response came from a manager without quorum. The data may be out of date. */
  readonly stale?: boolean
}

/** The result of a list call: the items, and the version at which they were read. */
export interface List<T> {
  /** The objects that were found. */
  readonly items: readonly T[]
  /** The version of the store that was read. Pass it to `watch` as `since`. */
  readonly version: Version
  /** True if the response came from a manager without quorum. */
  readonly stale: boolean
}

/** Narrows a list by name and by labels. */
export interface Filter {
  /** Only objects whose name begins with this text. */
  readonly name?: string | undefined
  /** Only objects that have all of these labels. */
  readonly labels?: Readonly<Record<string, string>> | undefined
}

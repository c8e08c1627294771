/** What all objects of the cluster and their lists have in common. */

/** Raft index of the last change; opaque, comparable. */
export type Version = number

export interface Meta {
  readonly id: string
  readonly version: Version
  readonly createdAt: Date
  readonly updatedAt: Date
  /** True if a manager without quorum answered. The data may be out of date. */
  readonly stale?: boolean
}

/** `stale` is true if a manager without quorum answered. The items may then be out of date. */
export interface List<T> {
  readonly items: readonly T[]
  readonly version: Version
  readonly stale: boolean
}

export interface Filter {
  readonly name?: string
  readonly labels?: Readonly<Record<string, string>>
}

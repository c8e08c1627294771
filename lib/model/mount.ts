/** Storage that a container sees at a path. `source` and `target` may hold templates such as `{{.Task.Slot}}`. */

export type Mount = VolumeMount | BindMount | TmpfsMount

export interface VolumeMount {
  readonly type: 'volume'
  /** The volume's name. Left out: an anonymous volume, which is removed with its task. */
  readonly source?: string
  readonly target: string
  readonly readOnly?: boolean
  /** Do not fill a new volume with the image's files at `target`. */
  readonly noCopy?: boolean
  readonly labels?: Readonly<Record<string, string>>
  /** The engine's volume driver. Default 'local'. */
  readonly driver?: string
  readonly driverOptions?: Readonly<Record<string, string>>
  /** Any node's volume of this name will do, so the task is bound to no node. */
  readonly shared?: boolean
}

export interface BindMount {
  readonly type: 'bind'
  /** An absolute path that exists on the node. */
  readonly source: string
  readonly target: string
  readonly readOnly?: boolean
  /** Create a missing source as a directory instead of rejecting the task. If writable, it binds the slot to its node. */
  readonly createSource?: boolean
  /** Any node's directory at this path will do, so the task is bound to no node. */
  readonly shared?: boolean
  readonly propagation?: 'private' | 'rprivate' | 'shared' | 'rshared' | 'slave' | 'rslave'
}

export interface TmpfsMount {
  readonly type: 'tmpfs'
  readonly target: string
  readonly readOnly?: boolean
  readonly sizeBytes?: number
  /** Permission bits, such as 0o1777. */
  readonly mode?: number
  /** Further options as `docker run --tmpfs` takes them, such as `exec` or `uid=1000`. */
  readonly options?: readonly string[]
}

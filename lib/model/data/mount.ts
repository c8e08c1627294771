/** Storage that a container sees at a path. `source` and `target` may hold templates such as `{{.Task.Slot}}`. */

export type Mount = VolumeMount | BindMount | TmpfsMount | FilesMount

/** Mounts data that the node's engine manages. */
export interface VolumeMount {
  /** A volume of the engine, which outlives the task if it has a name. */
  readonly type: 'volume'
  /** The volume's name. Omit it for an anonymous volume, which is retired (kept for a limited time) when its task ends. */
  readonly source?: string
  /** The absolute path in the container. */
  readonly target: string
  /** The container cannot write to the mount. Default false. */
  readonly readOnly?: boolean
  /** Do not fill a new volume with the image's files at `target`. */
  readonly noCopy?: boolean
  /** Labels for the volume, if it has to be created. */
  readonly labels?: Readonly<Record<string, string>>
  /** The engine's volume driver. Default 'local'. */
  readonly driver?: string
  /** Options for the volume driver, such as the address of an NFS server. */
  readonly driverOptions?: Readonly<Record<string, string>>
  /** Any node's volume of this name will do, so the task is bound to no node. */
  readonly shared?: boolean
  /** In a namespace: the engine's volume of exactly this name, instead of the namespace's own. It needs `foreign-volumes`. */
  readonly external?: boolean
}

/** Makes a path of the node visible inside a container. */
export interface BindMount {
  /** A file or directory of the node. */
  readonly type: 'bind'
  /** An absolute path that exists on the node. */
  readonly source: string
  /** The absolute path in the container. */
  readonly target: string
  /** The container cannot write to the mount. Default false. */
  readonly readOnly?: boolean
  /** Create a missing source as a directory instead of rejecting the task. If writable, it binds the slot to its node. */
  readonly createSource?: boolean
  /** Any node's directory at this path will do, so the task is bound to no node. */
  readonly shared?: boolean
  /** Whether later mounts below the path pass between node and container. Default: that of the engine. */
  readonly propagation?: 'private' | 'rprivate' | 'shared' | 'rshared' | 'slave' | 'rslave'
}

/** Sends a file or folder of the caller's machine to the nodes, and mounts it there. */
export interface FilesMount {
  /** A file or directory that is uploaded to every node that runs the task. See docs/guides/files.md. */
  readonly type: 'files'
  /** A path on the caller's machine. Once `digest` or `copy` is set, it only names the files in messages. */
  readonly source: string
  /** The absolute path in the container. */
  readonly target: string
  /** The container cannot write to the mount. Default false: it writes to a copy, which binds the slot to its node. */
  readonly readOnly?: boolean
  /** The version of the files. The client sets it when it uploads them. Without it, the copy is mounted as it is. */
  readonly digest?: string
  /** Names the copy that tasks write. Mounts with the same name share one copy on each node. The client sets it. */
  readonly copy?: string
  /** Mounts only this path inside the copy. */
  readonly subpath?: string
  /** Any node's copy will do, so the task is bound to no node. */
  readonly shared?: boolean
}

/** A directory in memory, whose content ends with the container. */
export interface TmpfsMount {
  /** A file system in memory, which is removed with the task. */
  readonly type: 'tmpfs'
  /** The absolute path in the container. */
  readonly target: string
  /** The container cannot write to the mount. Default false. */
  readonly readOnly?: boolean
  /** The maximum size of the file system. Default: that of the engine. */
  readonly sizeBytes?: number
  /** Permission bits, such as 0o1777. */
  readonly mode?: number
  /** Further options as `docker run --tmpfs` takes them, such as `exec` or `uid=1000`. */
  readonly options?: readonly string[]
}

/** Docker's rule for the names of volumes. */
export const volumeNameForm = /^[A-Za-z0-9][-\w.]{1,254}$/

export const tmpfsOptionForm =
  /^(?:exec|suid|dev|(?:no)?(?:dir|rel|strict)?atime|a?sync|dirsync|(?:uid|gid|nr_inodes|nr_blocks|size)=\d{1,20}[kmg%]?)$/

export const expectedVolumeName = 'a volume name of 2 to 255 letters, digits, - _ and .; for a path on the node use type "bind"'

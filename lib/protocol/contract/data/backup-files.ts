/** The public types of `openBackup`, which reads the files of an off-site backup without a cluster. */

/** A volume, bound directory, project path or Compose file that a backup holds. */
export interface BackupVolume {
  /** The volume's name, or the path on its node. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The size of its uncompressed archive. 0 for a directory inside another one of the list. */
  readonly sizeBytes: number
}

/** A file or folder in a backup. */
export interface BackupPath {
  /** A name in the backup's `volumes`. */
  readonly volume: string
  /** The volume's namespace. Default `default`. */
  readonly namespace?: string | undefined
  /** Relative to the top of the volume. Default: all of the volume. */
  readonly path?: string | undefined
}

/** One entry of a volume in a backup. */
export interface BackupFile {
  /** Relative to the top of the volume, which is `.`. */
  readonly path: string
  /** `link` is a symbolic link. */
  readonly type: 'file' | 'directory' | 'link' | 'hard-link' | 'pipe'
  /** The size of a file, including its holes. 0 for the other types. */
  readonly sizeBytes: number
  /** The permission bits, such as 0o644. */
  readonly mode: number
  /** The numeric id of the owner. */
  readonly uid: number
  /** The numeric id of the group. */
  readonly gid: number
  /** When its content was last changed. */
  readonly modifiedAt: Date
  /** The text of a symbolic link, or the path of the file that a hard link shares. */
  readonly link?: string
}

/** What `fetch` has written. */
export interface FetchedFiles {
  /** The absolute path of the file or folder. */
  readonly target: string
  /** The number of files and links. */
  readonly files: number
  /** The total size of the files. */
  readonly sizeBytes: number
  /** What was left out. */
  readonly warnings: readonly string[]
}

/**
 * The result of `openBackup`. Each call downloads the volume's archive from its start, in constant memory. It throws
 * ERR_SKEIN_NOT_FOUND if the backup lacks the volume or path, and ERR_SKEIN_CORRUPT if the archive is damaged.
 */
export interface OpenBackup {
  /** The backup's name. */
  readonly name: string
  /** When the backup began. */
  readonly startedAt: Date
  /** What the backup holds. */
  readonly volumes: readonly BackupVolume[]
  /** Lists a file, or a folder and everything in it. */
  list(at: BackupPath): AsyncIterable<BackupFile>
  /** Streams the content of one regular file. */
  read(at: BackupPath): AsyncIterable<Uint8Array>
  /**
   * Writes a file or folder to `target`, whose parent must exist. You own the new files. Symbolic links are created, and never
   * followed. With `overwrite`, the backup's files replace those in an existing target, and other files there stay.
   * @throws ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_BAD_MESSAGE (a path would lead outside the target), ERR_SKEIN_STORAGE
   */
  fetch(at: BackupPath, target: string, o?: { readonly overwrite?: boolean | undefined }): Promise<FetchedFiles>
}

/**
 * The commands that a peer sends to a mover: the helper container that reads and writes volume data for moves, snapshots, exports
 * and imports. A root is one of the volumes or host paths that the mover has mounted.
 */
import { fileURLToPath } from 'node:url'
import type { Top } from './changes.js'
import type { MirrorSendOptions } from './send.js'

export type MoverCommand =
  /** The mover ends when this connection does. */
  | { readonly type: 'hold' }
  /** Responds with JSON: a `RootLook` for each root. */
  | { readonly type: 'look' }
  /** Responds with JSON: a `DirectorySummary` for each root. */
  | { readonly type: 'peek'; readonly markers: readonly string[] }
  /** Responds with JSON: the space that each root takes, and the space on the disks. */
  | { readonly type: 'survey' }
  /** `seal` writes the checksums of a finished snapshot, and `check` verifies them. */
  | { readonly type: 'seal' | 'check' }
  /** Deletes the roots. */
  | { readonly type: 'clear' }
  /** Responds with the inventory: the roots' files, with a digest for each block. */
  | { readonly type: 'list' }
  /** Applies a sender's changes to the roots. Fails if the data is larger than `bytesMax`. */
  | { readonly type: 'receive'; readonly bytesMax?: number | undefined }
  /** Reads a receiver's inventory (its response to `list`), so that `send` transmits only the differences. */
  | { readonly type: 'learn' }
  /** Responds with the changes that make the receiver's files equal to the roots. */
  | ({ readonly type: 'send'; readonly node: string } & MirrorSendOptions)

/** What a node has found at a volume or path before a transfer. */
export interface RootLook {
  /** Whether the volume or path is missing, is empty, or holds data. */
  readonly state: 'missing' | 'empty' | 'data'
  /** Equal on two nodes that see the same directory. */
  readonly identity: string
  /** The owner, permissions and kind of contents of its top directory or file. */
  readonly top?: Top
  /** The size of a directory's file system. */
  readonly diskBytes?: number
}

/** A command is one line of JSON, padded to this length. */
export const commandBytes = 512

/** The path of the script that runs in the mover's container. */
export function moverProgram(): string {
  return fileURLToPath(import.meta.url).replace(/[^\\/]*$/, 'skein-mover.js')
}

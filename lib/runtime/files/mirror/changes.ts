/**
 * The messages and framing of the mirror protocol, which copies volumes much as rsync does. The receiver lists its files with
 * block digests (the inventory), and in each pass the sender sends what differs. A root is one of the volumes or paths being
 * copied.
 *
 * This folder is mounted into the mover, the helper container that accesses the data, so it imports only Node's own modules.
 */

/** Files are compared and sent in blocks. Smaller blocks need more memory for digests, and larger ones resend more unchanged data. */
export const mirrorBlockBytes = 128 * 1024
export const zeroBlock = Buffer.alloc(mirrorBlockBytes)

/** A stretch of a sparse file that is not a hole. */
export type FileExtent = readonly [at: number, sizeBytes: number]

/** Extended attributes by name. Names and values have one character for each byte. */
export type Attributes = Readonly<Record<string, string>>

/** For all attributes of one file. It keeps an entry within a frame, and a tar header within a reader's memory. */
export const attributesBytesMax = 1024 * 1024

/** The metadata of one file, directory or link in a volume transfer. */
export interface Entry {
  /** The index of a root, then the names below it. One character for each byte, because a name need not be UTF-8. */
  readonly path: string
  /** The file type. */
  readonly type: 'file' | 'directory' | 'link' | 'hard-link' | 'pipe'
  /** The permission bits, such as 0o644. */
  readonly mode: number
  /** The numeric id of the owner. */
  readonly uid: number
  /** The numeric id of the group. */
  readonly gid: number
  /** The modification time in microseconds since 1970, which is the precision that Node can set. */
  readonly modifiedUs: number
  /** The size of a file in bytes, including holes. 0 for a directory. */
  readonly sizeBytes: number
  /** The text of a link, or the path of the file that a hard link shares. */
  readonly link: string
  /** True if the file has holes, and so takes less disk space than `sizeBytes`. */
  readonly isSparse: boolean
  /** Absent if it has none. A hard link has those of its file. */
  readonly attributes?: Attributes | undefined
}

/** The top directory or file of the data that an import replaces. */
export interface Top extends Pick<Entry, 'mode' | 'uid' | 'gid'> {
  /** Whether the data is an empty directory, a directory with files, or a single file. */
  readonly holds: 'nothing' | 'files' | 'one-file'
}

/** Describes the destination of an import, so that the archive can be adapted to it. */
export interface ImportDestination {
  /** The volume holds files uploaded by a deploy, and tasks see only one folder of it. */
  readonly isSent: boolean
  /** It is a path of the host, at which no directory has files. */
  readonly mayBeFile?: boolean
  /** Absent if the data is missing, or its node does not report it. */
  readonly top?: Top | undefined
}

export type MirrorChange =
  /** Precedes the inventory of an upload. */
  | ({ readonly type: 'destination' } & ImportDestination)
  /** Says what the pass leaves out, or that it reads a database while tasks may write it. */
  | { readonly type: 'warning'; readonly text: string; readonly isOfDatabase?: true }
  /** Begins an inventory. The digests that follow depend on the key. An import ends with the key of the inventory that it read. */
  | { readonly type: 'key'; readonly key: string; readonly keepsAttributes?: boolean }
  | { readonly type: 'digests'; readonly blocks: readonly (readonly [index: number, digest: string])[] }
  /** `isNew`: the receiver must discard whatever it has at the path. */
  | { readonly type: 'entry'; readonly entry: Entry; readonly isNew?: boolean; readonly extents?: readonly FileExtent[] }
  /** Belongs to the last entry. */
  | { readonly type: 'data'; readonly at: number; readonly bytes: Buffer }
  | { readonly type: 'remove'; readonly path: string }
  | { readonly type: 'progress'; readonly doneBytes: number; readonly totalBytes: number }
  /** A stream without it was cut off. */
  | { readonly type: 'end'; readonly totalBytes: number; readonly changedBytes: number }
  | { readonly type: 'refusal'; readonly why: string }

/** An error that a retry would not fix. */
export class PermanentMirrorError extends Error {
  override readonly name = 'PermanentMirrorError'
}

export const concurrentImportMessage = 'another import into this volume has begun meanwhile; run one at a time'

const headBytes = 12
/** The largest frame is the map of a file with very many holes. */
const frameBytesMax = 16 * 1024 * 1024
const batchBytes = 64 * 1024

/** A frame is its length, the position of its data or -1 for JSON, and the payload. */
export function frameOf(change: MirrorChange): Buffer {
  const payload = change.type === 'data' ? change.bytes : Buffer.from(JSON.stringify(change))
  const frame = Buffer.allocUnsafe(headBytes + payload.length)
  frame.writeUInt32BE(payload.length)
  frame.writeDoubleBE(change.type === 'data' ? change.at : -1, 4)
  payload.copy(frame, headBytes)
  return frame
}

/** Encodes messages, and batches small frames into chunks of at least `leastBytes`. Progress is passed on at once. */
export async function* framesOf(
  changes: Iterable<MirrorChange> | AsyncIterable<MirrorChange>,
  leastBytes = batchBytes,
): AsyncGenerator<Buffer> {
  let buffered: Buffer[] = []
  let bytes = 0
  for await (const change of changes) {
    const frame = frameOf(change)
    buffered.push(frame)
    bytes += frame.length
    if (bytes < leastBytes && change.type !== 'progress') continue
    yield buffered.length === 1 ? frame : Buffer.concat(buffered)
    buffered = []
    bytes = 0
  }
  if (bytes > 0) yield Buffer.concat(buffered)
}

/** Reads to the end of the stream. @throws {PermanentMirrorError} that of the other end, or for a malformed frame */
export async function* changesIn(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<MirrorChange> {
  let buffered: Buffer[] = []
  let [bytes, needed, hasEnded] = [0, headBytes, false]
  for await (const chunk of chunks) {
    buffered.push(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length))
    bytes += chunk.length
    if (bytes < needed) continue
    let rest = buffered.length === 1 ? (buffered[0] as Buffer) : Buffer.concat(buffered)
    for (;;) {
      needed = headBytes + (rest.length < headBytes ? 0 : rest.readUInt32BE())
      if (needed > frameBytesMax) throw new PermanentMirrorError('a message of the transfer is too long')
      if (rest.length < needed) break
      const change = changeOf(rest.readDoubleBE(4), rest.subarray(headBytes, needed))
      if (change.type === 'refusal') throw new PermanentMirrorError(String(change.why))
      hasEnded = change.type === 'end'
      yield change
      rest = rest.subarray(needed)
    }
    buffered = rest.length === 0 ? [] : [rest]
    bytes = rest.length
  }
  if (!hasEnded || bytes > 0) throw new Error('the transfer was cut off')
}

function changeOf(at: number, payload: Buffer): MirrorChange {
  if (Number.isSafeInteger(at) && at >= 0) return { type: 'data', at, bytes: payload }
  try {
    const change = JSON.parse(payload.toString()) as MirrorChange
    if (typeof change.type === 'string' && change.type !== 'data') return change
  } catch {
    // refused below
  }
  throw new PermanentMirrorError('a message of the transfer is malformed')
}

export function isZero(bytes: Buffer): boolean {
  return bytes === zeroBlock || bytes.equals(zeroBlock.subarray(0, bytes.length))
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

export function isAtOrBelow(path: string, top: string): boolean {
  return path === top || path.startsWith(`${top}/`)
}

/**
 * Whether an extended attribute belongs to the data. The host gives each file its own security labels and signatures, XFS shows
 * ACLs under a second name, and other namespaces configure one kind of file system.
 */
export function isCopiedAttribute(name: string): boolean {
  if (/^(?:security\.(?:selinux$|ima$|evm$|apparmor$|SMACK64)|trusted\.SGI_ACL_)/.test(name)) return false
  return /^(?:(?:user|trusted|security)\.[^\0]+|system\.posix_acl_(?:access|default))$/.test(name)
}

/** At least what the attributes take in a tar header. */
export function sizeOfAttributes(attributes: Attributes): number {
  return Object.entries(attributes).reduce((sum, [name, value]) => sum + 3 * name.length + value.length + 32, 0)
}

export const namedMax = 3

/** Names the first few of `count` paths for a warning, and counts the others. */
export function listPaths(paths: readonly string[], count: number): string {
  const named = paths.slice(0, namedMax).map(displayPath).join(', ')
  return count > namedMax ? `${named} and ${count - namedMax} more` : named
}

/** A path for messages. */
export function displayPath(path: string): string {
  return JSON.stringify(Buffer.from(path.replace(/^\d+/, '.').slice(0, 200), 'latin1').toString())
}

/**
 * The sender's record of the receiver's files in a volume transfer, with a digest for each block. It starts from the receiver's
 * listing (the inventory). In each pass over the sender's files, it returns only the changes that the receiver lacks. No I/O.
 */
import { createCipheriv, randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import {
  displayPath,
  type Entry,
  type ImportDestination,
  isZero,
  type MirrorChange,
  mirrorBlockBytes,
  PermanentMirrorError,
} from './changes.js'

interface Known {
  readonly entry: Entry
  /** By block. A block of zeros has none. */
  readonly digests: Map<number, string>
  /** The last pass that visited the path. */
  pass: number
  /** The inode, size and ctime of the sender's file. While they are unchanged, its content matches `digests`. */
  signature?: string | undefined
}

const nonce = Buffer.alloc(12)

/**
 * GMAC, which is several times as fast as a cryptographic hash. Whoever writes the files sees neither the random key nor a digest,
 * and so cannot make two blocks collide. @see NIST SP 800-38D
 */
export function digestOf(key: Buffer, block: Buffer): string | undefined {
  if (isZero(block)) return undefined
  const cipher = createCipheriv('aes-128-gcm', key, nonce).setAAD(block)
  cipher.final()
  return cipher.getAuthTag().toString('base64')
}

export class RemoteIndex {
  /** The description of an import's destination, if the leader has sent one. */
  destination: ImportDestination | undefined
  readonly #known = new Map<string, Known>()
  #key = randomBytes(16)
  #keepsAttributes = true
  #pass = 1
  /**
   * The current entry. `hadBytes` is its earlier size at the receiver, and `isAnnounced` means that its `entry` message has been
   * sent.
   */
  #file: { readonly known: Known; readonly hadBytes: number; isAnnounced: boolean } | undefined
  #changedBytes = 0

  /** An index of the files that an inventory lists. */
  static async of(inventory: AsyncIterable<MirrorChange> | Iterable<MirrorChange>): Promise<RemoteIndex> {
    const remote = new RemoteIndex()
    let digests = new Map<number, string>()
    for await (const change of inventory) {
      if (change.type === 'destination') remote.destination = change
      if (change.type === 'key') remote.#key = Buffer.from(change.key, 'hex')
      if (change.type === 'key') remote.#keepsAttributes = change.keepsAttributes === true
      if (change.type === 'digests') for (const [index, digest] of change.blocks) digests.set(index, digest)
      if (change.type !== 'entry') continue
      digests = new Map()
      remote.#known.set(change.entry.path, { entry: change.entry, digests, pass: 0 })
    }
    return remote
  }

  get key(): string {
    return this.#key.toString('hex')
  }

  /** True if the file need not be read. It then counts as visited in this pass. */
  isUnchanged({ path, type }: Entry, signature: string | undefined): boolean {
    const known = this.#known.get(path)
    if (signature === undefined || known?.signature !== signature || known.entry.type !== type) return false
    known.pass = this.#pass
    return true
  }

  /**
   * Begins an entry, and returns the change to send for it, if any. Parents must come before their children. For a file, call
   * `block` next for each of its blocks.
   * @throws {PermanentMirrorError} if the receiver would drop the entry's extended attributes
   */
  enter(entry: Entry, signature?: string): readonly MirrorChange[] {
    if (entry.attributes !== undefined && !this.#keepsAttributes)
      throw new PermanentMirrorError(
        `${displayPath(entry.path)} has an ACL or extended attributes, which the receiving node would drop; upgrade skein and Node.js there`,
      )
    const was = this.#known.get(entry.path)
    // An archive may name a file twice, and the first may have got hard links.
    const isRetained = was?.entry.type === entry.type && (was.pass < this.#pass || entry.type === 'directory')
    const known = { entry, digests: isRetained ? was.digests : new Map<number, string>(), pass: this.#pass, signature }
    if (isRetained && was.entry.sizeBytes > entry.sizeBytes)
      for (const index of known.digests.keys()) if (index * mirrorBlockBytes >= entry.sizeBytes) known.digests.delete(index)
    this.#known.set(entry.path, known)
    // The receiver's own work changes the times of directories, and may break hard links.
    const isAnnounced = !isRetained || !isSame(was.entry, entry) || entry.type === 'directory' || entry.type === 'hard-link'
    this.#file = { known, hadBytes: isRetained ? was.entry.sizeBytes : 0, isAnnounced }
    return isAnnounced ? [{ type: 'entry', entry, isNew: !isRetained }] : []
  }

  /** @param bytes A whole block, or the end of the file. */
  block(at: number, bytes: Buffer): readonly MirrorChange[] {
    const file = this.#file
    if (file === undefined) return []
    const { entry, digests } = file.known
    const [index, digest] = [at / mirrorBlockBytes, digestOf(this.#key, bytes)]
    // A file without holes gets its zeros written, because its program may count on the space.
    const isThere = digest !== undefined || entry.isSparse || at + bytes.length <= file.hadBytes
    if (digest === digests.get(index) && isThere) return []
    if (digest === undefined) digests.delete(index)
    else digests.set(index, digest)
    this.#changedBytes += bytes.length
    const data: MirrorChange = { type: 'data', at, bytes }
    if (file.isAnnounced) return [data]
    file.isAnnounced = true
    return [{ type: 'entry', entry }, data]
  }

  paths(): Iterable<string> {
    return this.#known.keys()
  }

  /** Cuts a file down to its new size, ahead of its turn in the pass. */
  shorten({ path, type, sizeBytes }: Entry): readonly MirrorChange[] {
    const was = this.#known.get(path)
    if (type !== 'file' || was === undefined || was.entry.sizeBytes <= sizeBytes) return []
    const entry = { ...was.entry, sizeBytes }
    const { digests, pass } = was
    // No block has the empty digest, so a block that has lost bytes is sent again.
    for (const index of digests.keys()) if ((index + 1) * mirrorBlockBytes > sizeBytes) digests.set(index, '')
    this.#known.set(path, { entry, digests, pass })
    return [{ type: 'entry', entry }]
  }

  remove(path: string): MirrorChange {
    this.#known.delete(path)
    return { type: 'remove', path }
  }

  /** Ends the pass, and removes the paths that it has not visited. */
  *end(totalBytes: number): Generator<MirrorChange> {
    for (const [path, { pass }] of this.#known) if (pass !== this.#pass) yield this.remove(path)
    const changedBytes = this.#changedBytes
    this.#pass++
    this.#changedBytes = 0
    yield { type: 'end', totalBytes, changedBytes }
  }
}

function isSame(a: Entry, b: Entry): boolean {
  const keys = ['mode', 'uid', 'gid', 'modifiedUs', 'sizeBytes', 'link'] as const
  return keys.every((key) => a[key] === b[key]) && isDeepStrictEqual(a.attributes, b.attributes)
}

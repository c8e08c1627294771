/**
 * The receiving end of a volume transfer. It lists the files that it has (the inventory), then applies the sender's changes until
 * both are equal. An entry's path begins with the index of its root: a destination volume or host path. A nested mount is another
 * volume mounted inside a root.
 *
 * The sender is not trusted: nothing is written outside the roots, or through a link.
 */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { handlesAttributes, writeAttributes } from './attributes.js'
import {
  concurrentImportMessage,
  displayPath,
  type Entry,
  isAtOrBelow,
  isCopiedAttribute,
  type MirrorChange,
  mirrorBlockBytes,
  PermanentMirrorError,
  parentOf,
} from './changes.js'
import { ReceiverDisk } from './disk.js'
import { digestOf } from './remote-index.js'
import { lstatIn, removeTree } from './remove-tree.js'
import { bytesOf, type NestedMounts, walkTrees } from './walk.js'

const { O_RDWR, O_CREAT, O_NOFOLLOW } = fs.constants
const pageBytes = 4_096
const digestsAtOnce = 1_024

export class MirrorReceiver {
  readonly #roots: readonly string[]
  readonly #nestedMounts: NestedMounts
  readonly #disk: ReceiverDisk
  /** Paths that are real directories, as are all their parents. */
  readonly #directories = new Set<string>()
  /** Directories get their modes and times last. */
  readonly #unfinished = new Map<string, Entry>()
  #file: { readonly entry: Entry; readonly fd: number } | undefined
  /** What the roots held at the inventory, or at the end of the last pass. */
  #storedBytes = 0
  /** The digest key of the last inventory. If a sender used another key, a second import has begun meanwhile. */
  #key: string | undefined

  constructor(roots: readonly string[], nestedMounts: NestedMounts = new Map()) {
    this.#roots = roots
    // The innermost mount comes first.
    this.#nestedMounts = new Map([...nestedMounts].sort(([a], [b]) => b.length - a.length))
    this.#disk = new ReceiverDisk([...roots, ...nestedMounts.values()])
  }

  /** An earlier receiver may have died before its sync, so everything that is listed counts as unsynced. */
  *inventory(): Generator<MirrorChange> {
    const key = randomBytes(16)
    this.#key = key.toString('hex')
    yield { type: 'key', key: this.#key, keepsAttributes: handlesAttributes() }
    this.#storedBytes = 0
    for (const { entry, usedBytes, blocks } of walkTrees(this.#roots, this.#nestedMounts)) {
      this.#markUnsynced(entry.path)
      this.#storedBytes += usedBytes
      yield { type: 'entry', entry }
      const digests: [number, string][] = []
      for (const [at, bytes] of blocks()) {
        const digest = digestOf(key, bytes)
        if (digest !== undefined) digests.push([at / mirrorBlockBytes, digest])
        if (digests.length === digestsAtOnce) yield { type: 'digests', blocks: digests.splice(0) }
      }
      if (digests.length > 0) yield { type: 'digests', blocks: digests }
    }
    yield { type: 'end', totalBytes: this.#storedBytes, changedBytes: 0 }
  }

  /** Yields the sender's progress and warnings, and its `end` once everything is on the disk. @throws {PermanentMirrorError} */
  async *receive(
    changes: AsyncIterable<MirrorChange> | Iterable<MirrorChange>,
    bytesMax = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<MirrorChange> {
    let end: Extract<MirrorChange, { type: 'end' }> | undefined
    let [writtenBytes, isFirst] = [0, true]
    try {
      for await (const change of changes) {
        if (change.type === 'entry') this.#applyEntry(checked(change.entry), change.isNew === true)
        else if (change.type === 'data') writtenBytes += this.#write(change.at, change.bytes)
        else if (change.type === 'remove') this.#remove(change.path)
        else if (change.type === 'end') end = change
        else if (change.type === 'key' && change.key !== (this.#key ?? change.key))
          throw new PermanentMirrorError(concurrentImportMessage)
        else if (change.type === 'warning') yield change
        else if (change.type === 'progress') {
          // The first progress message has the total size, so fail now if the disk cannot hold the growth.
          if (isFirst) this.#disk.demand(change.totalBytes - this.#storedBytes)
          isFirst = false
          yield change
        }
        if (Math.max(writtenBytes, 'totalBytes' in change ? change.totalBytes : 0) > bytesMax)
          throw new PermanentMirrorError(
            "the data is larger than what the namespace's quota volumeCopyBytes leaves; remove snapshots, or ask the cluster's admin",
          )
      }
    } finally {
      this.#closeFile()
    }
    if (end === undefined) throw new Error('the transfer was cut off')
    for (const entry of [...this.#unfinished.values()].reverse()) if (this.#isDirectory(entry.path)) this.#applyMetadata(entry)
    this.#unfinished.clear()
    await this.#disk.sync()
    this.#storedBytes = end.totalBytes
    yield end
  }

  #applyEntry(entry: Entry, isNew: boolean): void {
    this.#closeFile()
    const { path, type, link } = entry
    const real = this.#checkedDiskPath(path)
    const [at, stats] = [bytesOf(real), lstatIn(real)]
    if (!path.includes('/') && type !== 'directory' && type !== 'file') throw leadsOutside(path)
    if (type === 'directory') this.#unfinished.set(path, entry)
    if (type === 'directory' && stats?.isDirectory()) return
    const shared = type === 'hard-link' ? this.#hardLinkTarget(entry) : undefined
    if (shared !== undefined && stats?.ino === lstatIn(shared)?.ino) return
    if (type !== 'file' || isNew || !stats?.isFile()) this.#remove(path)
    this.#markUnsynced(path)
    if (shared !== undefined) fs.linkSync(bytesOf(shared), at)
    else if (type === 'directory') fs.mkdirSync(at, 0o700)
    else if (type === 'file') {
      this.#file = { entry, fd: fs.openSync(at, O_RDWR | O_CREAT | O_NOFOLLOW, 0o600) }
      fs.ftruncateSync(this.#file.fd, entry.sizeBytes)
    } else {
      if (type === 'link') fs.symlinkSync(bytesOf(link), at)
      else if (spawnSync('mkfifo', [at.toString()], { stdio: 'ignore' }).status !== 0)
        throw new PermanentMirrorError(`${displayPath(path)} is a named pipe, and this host's mkfifo cannot create it; remove it`)
      this.#applyMetadata(entry)
    }
  }

  #hardLinkTarget({ path, link }: Entry): string {
    const real = link.split('/', 1)[0] === path.split('/', 1)[0] ? this.#checkedDiskPath(link) : undefined
    if (real === undefined || !lstatIn(real)?.isFile())
      throw new PermanentMirrorError(
        `${displayPath(path)} is a hard link to ${displayPath(link)}, which is not a file of the volume`,
      )
    return real
  }

  /** Of a sparse file only the pages that differ are written, so that its holes stay. */
  #write(at: number, bytes: Buffer): number {
    if (this.#file === undefined || at + bytes.length > this.#file.entry.sizeBytes)
      throw new PermanentMirrorError('data arrived for no file')
    const { fd, entry } = this.#file
    // Throws if the disk is running full.
    this.#disk.beforeWrite(this.#diskPath(entry.path), bytes.length)
    const present = entry.isSparse ? Buffer.alloc(bytes.length) : undefined
    if (present !== undefined) fs.readSync(fd, present, 0, present.length, at)
    const step = present === undefined ? bytes.length : pageBytes
    for (let from = 0; from < bytes.length; from += step) {
      const part = bytes.subarray(from, from + step)
      if (present?.subarray(from, from + step).equals(part)) continue
      for (let done = 0; done < part.length;) done += fs.writeSync(fd, part, done, part.length - done, at + from + done)
    }
    return bytes.length
  }

  #closeFile(): void {
    const file = this.#file
    this.#file = undefined
    if (file === undefined) return
    fs.closeSync(file.fd)
    this.#applyMetadata(file.entry)
  }

  /** The owner comes first, because a new owner clears the set-user-ID bit and capabilities. An ACL changes the mode. */
  #applyMetadata({ path, type, uid, gid, mode, modifiedUs, attributes }: Entry): void {
    const real = this.#diskPath(path)
    const [at, stats] = [bytesOf(real), lstatIn(real)]
    const isOwned = Number(stats?.uid) === uid && Number(stats?.gid) === gid
    const hasMode = type === 'link' || (Number(stats?.mode) & 0o7777) === mode
    if (!isOwned) fs.lchownSync(at, uid, gid)
    const hadAttributes = !writeAttributes(real, path, attributes)
    if (isOwned && hadAttributes && hasMode && stats !== undefined && Number(stats.mtimeNs / 1000n) === modifiedUs) return
    if (type !== 'link') fs.chmodSync(at, mode)
    // Node takes a negative number for "now", and cuts the fraction off after the microseconds.
    const seconds = String((modifiedUs + 0.5) / 1e6)
    fs.lutimesSync(at, seconds, seconds)
    this.#markUnsynced(path)
  }

  /** Does nothing if the parent is no longer a directory, because its contents were removed when it was replaced. */
  #remove(path: string): void {
    this.#closeFile()
    if (path.includes('/') && !this.#isDirectory(parentOf(path))) return
    const real = this.#diskPath(path)
    if (lstatIn(real)?.isDirectory()) this.#directories.clear()
    removeTree(real)
    for (const [at, mountDir] of this.#nestedMounts) if (isAtOrBelow(at, path)) removeTree(mountDir)
    this.#disk.forget(real)
    this.#disk.touched(dirname(real))
  }

  #markUnsynced(path: string): void {
    const real = this.#diskPath(path)
    this.#disk.touched(real)
    this.#disk.touched(dirname(real))
  }

  /** @throws {PermanentMirrorError} unless every parent is a directory of the root */
  #checkedDiskPath(path: string): string {
    const real = this.#diskPath(path)
    if (path.includes('/') && !this.#isDirectory(parentOf(path))) throw leadsOutside(path)
    return real
  }

  #isDirectory(path: string): boolean {
    if (this.#directories.has(path)) return true
    const real = this.#diskPath(path)
    if ((path.includes('/') && !this.#isDirectory(parentOf(path))) || !lstatIn(real)?.isDirectory()) return false
    this.#directories.add(path)
    return true
  }

  #diskPath(path: string): string {
    const [index = '', ...names] = path.split('/')
    const root = /^(?:0|[1-9]\d*)$/.test(index) ? this.#roots[Number(index)] : undefined
    // Encoding would cut a character above 255 to one byte, which may be a slash.
    if (root === undefined || /[\0\u0100-\uffff]/.test(path) || names.some((name) => ['', '.', '..'].includes(name)))
      throw leadsOutside(path)
    for (const [at, mountDir] of this.#nestedMounts) if (isAtOrBelow(path, at)) return mountDir + path.slice(at.length)
    return [Buffer.from(root).toString('latin1'), ...names].join('/')
  }
}

function checked(entry: Entry): Entry {
  const { type, mode, uid, gid, sizeBytes, modifiedUs, path, link } = entry
  const hasNumbers = [mode, uid, gid, sizeBytes].every((each) => Number.isSafeInteger(each) && each >= 0)
  const attributes = Object.entries(entry.attributes ?? {})
  const hasTexts =
    [path, link, ...attributes.flat()].every((each) => typeof each === 'string') &&
    attributes.every(([name]) => isCopiedAttribute(name) && !/[\u0100-\uffff]/.test(name))
  if (hasNumbers && hasTexts && Number.isFinite(modifiedUs) && ['file', 'directory', 'link', 'hard-link', 'pipe'].includes(type))
    return entry
  throw new PermanentMirrorError('an entry of the transfer is malformed')
}

function leadsOutside(path: string): PermanentMirrorError {
  return new PermanentMirrorError(`${displayPath(path)} leads outside its directory`)
}

/**
 * Walks and reads the files of volumes that are being copied, while a running task may change them. It follows no link, not even
 * one that replaces a directory meanwhile. Each entry's path begins with the index of its root, as in `0/dir/file`.
 */
import { spawnSync } from 'node:child_process'
import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
} from 'node:fs'
import { readAttributes } from './attributes.js'
import { displayPath, type Entry, mirrorBlockBytes, PermanentMirrorError, parentOf } from './changes.js'

export interface FileRead {
  readonly entry: Entry
  /** The blocks of a file, in one buffer that is reused. Valid until the walk goes on. Bytes that have vanished count as zeros. */
  blocks(): Iterable<readonly [at: number, bytes: Buffer]>
}

export interface WalkedFile extends FileRead {
  readonly stats: BigIntStats
  /** The space that the content takes. */
  readonly usedBytes: number
  /** It has an ACL that is not copied, as on NFS 4. */
  readonly hasOtherAcl: boolean
  /**
   * Opens a file before it describes it, so that a removal or a rename no longer affects the content. Yields nothing if the file
   * has vanished, and another reading whenever it was truncated during the last one. @throws {PermanentMirrorError} if that never ends
   */
  readings(): Iterable<FileRead>
}

/**
 * Directories that replace a part of a tree, like a volume that is mounted inside another. Maps an entry path to the
 * directory on disk.
 */
export type NestedMounts = ReadonlyMap<string, string>

const { O_RDONLY, O_NOFOLLOW, O_DIRECTORY, O_NONBLOCK } = constants
const readingsMax = 10
const buffer = Buffer.allocUnsafe(mirrorBlockBytes)

export function bytesOf(path: string): Buffer {
  return Buffer.from(path, 'latin1')
}

/** Parents first, names in order. Missing roots and sockets are left out. @throws {PermanentMirrorError} */
export function* walkTrees(roots: readonly string[], nestedMounts: NestedMounts = new Map()): Generator<WalkedFile> {
  for (const [index, root] of roots.entries()) {
    const stats = lstatSync(root, { bigint: true, throwIfNoEntry: false })
    if (stats?.isSymbolicLink())
      throw new PermanentMirrorError(
        'the path is a symbolic link, which skein does not follow; mount the target of the link instead',
      )
    if (stats !== undefined)
      yield* visit(Buffer.from(root), String(index), { device: stats.dev, linked: new Map(), nestedMounts })
  }
}

interface Tree {
  readonly nestedMounts: NestedMounts
  readonly device: bigint
  /** The first path of each inode that has several. */
  readonly linked: Map<string, string>
}

function* visit(at: Buffer, path: string, tree: Tree): Generator<WalkedFile> {
  const stats = unlessGone(() => lstatSync(at, { bigint: true }))
  if (stats === undefined || stats.isSocket()) return
  if (stats.isBlockDevice() || stats.isCharacterDevice())
    throw new PermanentMirrorError(`${displayPath(path)} is a device, which cannot be copied; remove it`)
  if (stats.isDirectory() && stats.dev !== tree.device)
    throw new PermanentMirrorError(`another file system is mounted at ${displayPath(path)}; unmount it`)
  const plain = unlessGone(() => entryOf(at, path, stats, tree))
  if (plain === undefined) return
  let hasOtherAcl = false
  const entry = withAttributes(plain, at.toString('latin1'), () => {
    hasOtherAcl = true
  })
  const usedBytes = Math.min(entry.sizeBytes, Number(stats.blocks) * 512)
  const blocks = () => blocksAt(at, entry.sizeBytes)
  const readings = () => (entry.type === 'file' ? readingsOf(at, path, stats, tree) : [{ entry, blocks }])
  yield { entry, stats, usedBytes, hasOtherAcl, blocks, readings }
  const fd = entry.type === 'directory' ? unlessGone(() => openSync(at, O_RDONLY | O_NOFOLLOW | O_DIRECTORY)) : undefined
  if (fd === undefined) return
  try {
    // Node has no openat(2). A name below the descriptor's path does the same.
    const opened = process.platform === 'linux' ? `/proc/self/fd/${fd}` : at.toString('latin1')
    const mounted = [...tree.nestedMounts.keys()]
      .filter((each) => parentOf(each) === path)
      .map((each) => each.slice(path.length + 1))
    const own = unlessGone(() => readdirSync(bytesOf(opened), 'latin1')) ?? []
    for (const name of own.concat(mounted.filter((each) => !own.includes(each))).sort()) {
      const mountDir = tree.nestedMounts.get(`${path}/${name}`)
      const inner = mountDir === undefined ? tree : { ...tree, device: lstatSync(mountDir, { bigint: true }).dev }
      yield* visit(bytesOf(mountDir ?? `${opened}/${name}`), `${path}/${name}`, inner)
    }
  } finally {
    closeSync(fd)
  }
}

function entryOf(at: Buffer, path: string, stats: BigIntStats, { linked }: Tree): Entry {
  const common = {
    path,
    mode: Number(stats.mode) & 0o7777,
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    modifiedUs: Number(stats.mtimeNs / 1000n),
    sizeBytes: 0,
    link: '',
    isSparse: false,
  }
  if (stats.isDirectory()) return { ...common, type: 'directory' }
  if (stats.isSymbolicLink()) return { ...common, type: 'link', link: readlinkSync(at, 'latin1') }
  if (stats.isFIFO()) return { ...common, type: 'pipe' }
  const first = linked.get(inodeOf(stats))
  if (first !== undefined && first !== path && stats.nlink > 1n) return { ...common, type: 'hard-link', link: first }
  if (stats.nlink > 1n) linked.set(inodeOf(stats), path)
  return { ...common, type: 'file', sizeBytes: Number(stats.size), isSparse: stats.blocks * 512n < stats.size }
}

function withAttributes(entry: Entry, file: string | number, onOtherAcl?: () => void): Entry {
  const attributes = entry.type === 'hard-link' ? undefined : readAttributes(file, entry.path, onOtherAcl)
  return attributes === undefined ? entry : { ...entry, attributes }
}

/** A new file may get the number of one that was removed during the walk. */
function inodeOf({ dev, ino, birthtimeNs }: BigIntStats): string {
  return `${dev} ${ino} ${birthtimeNs}`
}

function* readingsOf(at: Buffer, path: string, listed: BigIntStats, tree: Tree): Generator<FileRead> {
  // No hard link may refer to this path unless it still has the inode.
  tree.linked.delete(inodeOf(listed))
  const fd = openFile(at)
  if (fd === undefined) return
  try {
    for (let count = 0; count < readingsMax; count++) {
      const entry = withAttributes(entryOf(at, path, fstatSync(fd, { bigint: true }), tree), fd)
      const outcome = { isShort: false }
      yield { entry, blocks: () => blocksOf(fd, entry.sizeBytes, outcome) }
      if (!outcome.isShort) return
    }
    throw new PermanentMirrorError(
      `${displayPath(path)} was truncated each time that it was read; pause or stop the program that writes it`,
    )
  } finally {
    closeSync(fd)
  }
}

function* blocksAt(file: Buffer, sizeBytes: number): Generator<readonly [number, Buffer]> {
  const fd = sizeBytes === 0 ? undefined : openFile(file)
  try {
    yield* blocksOf(fd, sizeBytes)
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

function* blocksOf(
  fd: number | undefined,
  sizeBytes: number,
  outcome = { isShort: false },
): Generator<readonly [number, Buffer]> {
  for (let at = 0; at < sizeBytes; at += mirrorBlockBytes) {
    const bytes = buffer.subarray(0, sizeBytes - at)
    let filled = 0
    for (let count = 1; fd !== undefined && count > 0 && filled < bytes.length; filled += count)
      count = readSync(fd, bytes, filled, bytes.length - filled, at + filled)
    outcome.isShort ||= filled < bytes.length
    yield [at, bytes.fill(0, filled)]
  }
}

/** Undefined unless the path is still a regular file. */
function openFile(at: Buffer): number | undefined {
  const fd = unlessGone(() => openSync(at, O_RDONLY | O_NOFOLLOW | O_NONBLOCK))
  if (fd === undefined || fstatSync(fd).isFile()) return fd
  closeSync(fd)
  return undefined
}

/** Undefined if the file was removed, or replaced by one of another type. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ELOOP', 'EINVAL', 'ENXIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}

/** Writes out the whole file system. Node has no syncfs(2), so this fails on a host without the program. */
export function syncFileSystem(path: string): boolean {
  return spawnSync('sync', ['-f', path], { stdio: 'ignore' }).status === 0
}

/** Reads trees of files that a running task may change. It follows no link, not even one that replaces a directory meanwhile. */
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
import { type Entry, mirrorBlockBytes, parentOf, Refusal, shownPath } from './changes.js'

export interface Found {
  readonly entry: Entry
  readonly stats: BigIntStats
  /** The space that the content takes. */
  readonly usedBytes: number
  /** The blocks of a file, in one buffer that is reused. Valid until the walk goes on. */
  blocks(): Iterable<readonly [at: number, bytes: Buffer]>
}

/** By path, the directories that stand in for a part of a tree, as a volume does that is mounted inside another. */
export type Grafts = ReadonlyMap<string, string>

const { O_RDONLY, O_NOFOLLOW, O_DIRECTORY, O_NONBLOCK } = constants
const buffer = Buffer.allocUnsafe(mirrorBlockBytes)

export function bytesOf(path: string): Buffer {
  return Buffer.from(path, 'latin1')
}

/** Parents first, names in order. Missing roots and sockets are left out. @throws {Refusal} */
export function* walk(roots: readonly string[], grafts: Grafts = new Map()): Generator<Found> {
  for (const [index, root] of roots.entries()) {
    const stats = lstatSync(root, { bigint: true, throwIfNoEntry: false })
    if (stats?.isSymbolicLink())
      throw new Refusal('the path is a symbolic link, which leads outside its directory; mount what it leads to')
    if (stats !== undefined) yield* visit(Buffer.from(root), String(index), { device: stats.dev, linked: new Map(), grafts })
  }
}

interface Tree {
  readonly grafts: Grafts
  readonly device: bigint
  /** The first path of each inode that has several. */
  readonly linked: Map<bigint, string>
}

function* visit(at: Buffer, path: string, tree: Tree): Generator<Found> {
  const stats = unlessGone(() => lstatSync(at, { bigint: true }))
  if (stats === undefined || stats.isSocket()) return
  if (stats.isBlockDevice() || stats.isCharacterDevice())
    throw new Refusal(`${shownPath(path)} is a device, which cannot be copied; remove it`)
  if (stats.isDirectory() && stats.dev !== tree.device)
    throw new Refusal(`another file system is mounted at ${shownPath(path)}; unmount it`)
  const entry = unlessGone(() => entryOf(at, path, stats, tree))
  if (entry === undefined) return
  const usedBytes = Math.min(entry.sizeBytes, Number(stats.blocks) * 512)
  yield { entry, stats, usedBytes, blocks: () => blocksOf(at, entry.sizeBytes) }
  const fd = entry.type === 'directory' ? unlessGone(() => openSync(at, O_RDONLY | O_NOFOLLOW | O_DIRECTORY)) : undefined
  if (fd === undefined) return
  try {
    // Node has no openat(2). A name below the descriptor's path does the same.
    const opened = process.platform === 'linux' ? `/proc/self/fd/${fd}` : at.toString('latin1')
    const grafted = [...tree.grafts.keys()].filter((each) => parentOf(each) === path).map((each) => each.slice(path.length + 1))
    const own = unlessGone(() => readdirSync(bytesOf(opened), 'latin1')) ?? []
    for (const name of own.concat(grafted.filter((each) => !own.includes(each))).sort()) {
      const graft = tree.grafts.get(`${path}/${name}`)
      const inner = graft === undefined ? tree : { ...tree, device: lstatSync(graft, { bigint: true }).dev }
      yield* visit(bytesOf(graft ?? `${opened}/${name}`), `${path}/${name}`, inner)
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
  const first = linked.get(stats.ino)
  if (first !== undefined && stats.nlink > 1n) return { ...common, type: 'hard-link', link: first }
  if (stats.nlink > 1n) linked.set(stats.ino, path)
  return { ...common, type: 'file', sizeBytes: Number(stats.size), isSparse: stats.blocks * 512n < stats.size }
}

/** What has vanished since the size was read counts as zeros. The next pass corrects that. */
function* blocksOf(file: Buffer, sizeBytes: number): Generator<readonly [number, Buffer]> {
  const fd = sizeBytes === 0 ? undefined : unlessGone(() => openSync(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK))
  try {
    const isFile = fd !== undefined && fstatSync(fd).isFile()
    for (let at = 0; at < sizeBytes; at += mirrorBlockBytes) {
      const bytes = buffer.subarray(0, sizeBytes - at)
      let filled = 0
      for (let count = 1; isFile && count > 0 && filled < bytes.length; filled += count)
        count = readSync(fd, bytes, filled, bytes.length - filled, at + filled)
      yield [at, bytes.fill(0, filled)]
    }
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

/** Undefined if the file was removed, or replaced by one of another type. */
function unlessGone<T>(look: () => T): T | undefined {
  try {
    return look()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ELOOP', 'EINVAL', 'ENXIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}

/** Writes out the whole file system. Node has no syncfs(2), so this fails on a host without the program. */
export function syncFileSystem(path: string): boolean {
  return spawnSync('sync', ['-f', path], { stdio: 'ignore' }).status === 0
}

/**
 * Plans a three-way merge of newly deployed (sent) files into a node's writable copy of them. Whatever a task has changed, added
 * or deleted counts as data, and is kept as it is. Everything else follows the new version. Pure.
 */
import { databaseFile, databaseMark } from './mirror/databases.js'
import { parentOf, rootName } from './sent-archive.js'

export interface FileState {
  readonly type: 'file' | 'directory' | 'link' | 'hard-link' | 'other'
  /** `SIZE:DIGEST` of a file, or the target of a link. */
  readonly content: string
  readonly mode: number
  readonly uid: number
  readonly gid: number
}

export type FileListing = ReadonlyMap<string, FileState>

export interface MergeInput {
  /** What skein has last put at each path. */
  readonly base: FileListing
  /** The new version. */
  readonly next: FileListing
  /** What the copy holds. */
  readonly now: FileListing
  /** False if the copy was too large to list. It may then hold more than `now`, so no directory is removed. */
  readonly isComplete: boolean
  /** The paths that an interrupted merge was writing. A difference there is not a task's change. */
  readonly pending: ReadonlySet<string>
}

export interface MergePlan {
  /** Parents come first. Writing replaces whatever is there, except that a directory keeps a directory's content. */
  readonly write: FileListing
  /** A directory is removed with its content. */
  readonly remove: readonly string[]
  /** The sent paths that do not follow the new version. A directory stands for its content. */
  readonly retained: readonly string[]
  /** The next merge's `base`. */
  readonly base: FileListing
}

/** SQLite keeps recent writes beside its file. */
const sidecar = /-(?:wal|shm|journal)$/

/** True if what was sent exists to be written: a database, or nothing but empty files and placeholders. */
export function isMeantForData(source: string, sent: FileListing): boolean {
  const files = [...sent].flatMap(([path, { type, content }]) => (type === 'file' ? { path, content } : []))
  if ([source, ...files.map(({ path }) => path)].some((path) => databaseMark.test(path) || databaseFile.test(path))) return true
  return files.every(({ path, content }) => content.startsWith('0:') || /\/\.(?:gitkeep|gitignore|keep)$/.test(path))
}

export function planMerge(input: MergeInput): MergePlan {
  const spared = sparedFiles(input)
  // A spared file counts as a task's from now on, so that no later version removes it.
  const merge = mergeOf({ ...input, base: new Map([...input.base].filter(([path]) => !spared.has(path))) })
  return { ...merge, retained: [...spared, ...merge.retained] }
}

/**
 * Finds the deployed files to keep although the new version lacks them: those in directories to which tasks have added files, and
 * which would lose most of their deployed ones. Such a version probably comes from a checkout that lacks the app's uploads. A
 * renamed file does not count as lost.
 */
function sparedFiles({ base, next, now, isComplete, pending }: MergeInput): ReadonlySet<string> {
  const arriving = new Set([...next].flatMap(([path, { content }]) => (base.has(path) ? [] : content)))
  const sent = [...base].filter(([, { type }]) => type === 'file')
  const lost = sent.flatMap(([path, { content }]) => (next.has(path) || arriving.has(content) ? [] : path))
  const grown = ancestorsOf([...now.keys()].filter((path) => !base.has(path) && !pending.has(path)))
  const [sentCounts, lostCounts] = [countsBelow(sent.map(([path]) => path)), countsBelow(lost)]
  const isSpared = (directory: string): boolean =>
    (!isComplete || grown.has(directory)) && 2 * (lostCounts.get(directory) ?? 0) > (sentCounts.get(directory) ?? 0)
  return new Set(lost.filter((path) => now.has(path) && [...ancestorsOf([path])].some(isSpared)))
}

/** By directory, how many of the paths lie below it. */
function countsBelow(paths: readonly string[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const path of paths) for (const at of ancestorsOf([path])) counts.set(at, (counts.get(at) ?? 0) + 1)
  return counts
}

function mergeOf(input: MergeInput): MergePlan {
  const { base, next, now, isComplete, pending } = input
  const isChanged = (path: string): boolean => !pending.has(path) && !isSame(now.get(path), base.get(path))
  const changed = [...new Set([...base.keys(), ...now.keys()])].filter(isChanged)
  const databaseOf = databaseFinder(input, changed)
  const holdingData = ancestorsOf(changed.filter((path) => now.has(path)))
  const merge = { write: new Map<string, FileState>(), remove: [] as string[], base: new Map<string, FileState>() }
  const retained = new Set<string>()
  /** The directories that the copy has after the merge. */
  const directories = new Set([''])
  for (const path of [...new Set([...base.keys(), ...next.keys()])].sort()) {
    const [was, wanted, found] = [base.get(path), next.get(path), now.get(path)]
    const hasParent = directories.has(parentOf(path))
    const database = databaseOf(path)
    const isEmptied = found?.type === 'directory' && wanted?.type !== 'directory'
    // The path stays as it is if a task has changed it, or if removing this directory could delete a task's files.
    const isData = !isSame(found, wanted) && (isChanged(path) || (isEmptied && (!isComplete || holdingData.has(path))))
    if (database !== undefined || isData || !hasParent) {
      const isDropped = wanted === undefined && !hasParent
      if (was !== undefined && !isDropped) merge.base.set(path, was)
      if (hasParent && !isSame(found, wanted)) retained.add(database ?? path)
      if (hasParent && found?.type === 'directory') directories.add(path)
    } else if (wanted === undefined) {
      if (found !== undefined) merge.remove.push(path)
    } else {
      const shape = withTasksAccess(wanted, pending.has(path) ? undefined : was, found)
      if (!isSame(found, shape) || access.some((key) => found?.[key] !== shape[key])) merge.write.set(path, shape)
      merge.base.set(path, wanted)
      if (wanted.type === 'directory') directories.add(path)
    }
  }
  return { ...merge, retained: [...retained] }
}

export function isSame(a: FileState | undefined, b: FileState | undefined): boolean {
  return a?.type === b?.type && a?.content === b?.content
}

const access = ['mode', 'uid', 'gid'] as const

/** Keeps a mode or owner that a task has changed, because the entrypoints of many images chown the files to their own user. */
function withTasksAccess(wanted: FileState, was: FileState | undefined, found: FileState | undefined): FileState {
  if (was === undefined || found?.type !== wanted.type) return wanted
  const pick = (key: (typeof access)[number]): number => (found[key] === was[key] ? wanted : found)[key]
  return { ...wanted, mode: pick('mode'), uid: pick('uid'), gid: pick('gid') }
}

/**
 * Returns a lookup from a path to the database in use that it belongs to. A database's files are only consistent with each other,
 * so once a task has changed one of them, all are kept.
 */
function databaseFinder(
  { base, next, isComplete }: MergeInput,
  changed: readonly string[],
): (path: string) => string | undefined {
  const inUse = ancestorsOf(changed)
  const marked = [...base.keys(), ...next.keys()].filter((path) => databaseMark.test(path)).map(parentOf)
  const directories = new Set(marked.filter((path) => !isComplete || inUse.has(path)))
  const files = new Set(changed.map((path) => path.replace(sidecar, '')))
  const changedPaths = new Set(changed)
  return (path) => {
    for (let at = path; at !== ''; at = parentOf(at)) if (directories.has(at)) return at
    const file = path.replace(sidecar, '')
    return files.has(file) && (file !== path || !changedPaths.has(path)) ? file : undefined
  }
}

function ancestorsOf(paths: readonly string[]): ReadonlySet<string> {
  const ancestors = new Set<string>()
  for (const path of paths) for (let at = parentOf(path); at !== '' && !ancestors.has(at); at = parentOf(at)) ancestors.add(at)
  return ancestors
}

/** The paths that a merge must inspect if it cannot list the whole copy. Parents come first. */
export function pathsToInspect(base: FileListing, next: FileListing, pending: ReadonlySet<string>): readonly string[] {
  const differs = (path: string): boolean =>
    !isSame(base.get(path), next.get(path)) || access.some((key) => base.get(path)?.[key] !== next.get(path)?.[key])
  const paths = [...[...base.keys(), ...next.keys()].filter(differs), ...pending]
  const databases = paths.filter((path) => sidecar.test(path) || databaseFile.test(path))
  const related = databases.flatMap((path) => ['', '-wal', '-journal'].map((suffix) => path.replace(sidecar, '') + suffix))
  return [...new Set([rootName, ...paths, ...related, ...ancestorsOf(paths)])].sort()
}

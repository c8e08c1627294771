/** Packs a directory, or files in memory, as the context of a build. */

import { createReadStream } from 'node:fs'
import { lstat, readdir, readFile, realpath, stat } from 'node:fs/promises'
import { posix, resolve } from 'node:path'
import { toBytes } from '../../base/bytes.js'
import { messageOf } from '../../base/errors.js'
import { decodeCommented } from '../../base/text/decode-text.js'
import { readDockerfile } from '../../model/data/dockerfile.js'
import { invalidSpecError } from '../../model/validate.js'
import { IgnoreRules } from '../../runtime/files/ignore-rules.js'
import { withoutPeerFiles } from '../../runtime/files/peer-files.js'
import { archiveEnd, headerOf, paddingOf } from '../../runtime/files/tar.js'
import { readLink } from '../../runtime/files/windows-files.js'

/** Files by their relative paths. */
type Files = Readonly<Record<string, string | Uint8Array>>

export interface ContextSource {
  readonly context: string | Files
  readonly dockerfile?: string | undefined
  readonly dockerfileInline?: string | undefined
  readonly args?: Readonly<Record<string, string>> | undefined
}

export interface BuildContext {
  /** The Dockerfile's path in the archive. */
  readonly dockerfile: string
  /** The registries of the base images. The building node receives only the credentials for these. */
  readonly registries: readonly string[]
  /** The tar archive, read from disk as it is consumed. */
  readonly pieces: AsyncIterable<Uint8Array>
}

/** The Dockerfile may be inline, ignored or outside the context, so it is always packed under this name. */
const packedDockerfile = '.dockerfile.skein'
/** Larger pieces would hold up other calls on a slow link. Smaller pieces cost more round trips. */
const pieceBytes = 256 * 1024

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if the directory or the Dockerfile is missing, or a file is not text */
export async function openContext({
  context,
  dockerfile = 'Dockerfile',
  dockerfileInline,
  args = {},
}: ContextSource): Promise<BuildContext> {
  const tree = typeof context === 'string' ? await treeOnDisk(context) : treeInMemory(context)
  const text = dockerfileInline ?? (await readText(tree, dockerfile))
  if (text === undefined) throw invalidSpecError('build.dockerfile', `${tree.nameOf(dockerfile)} does not exist`, dockerfile)
  const ignored = (await readText(tree, `${dockerfile}.dockerignore`)) ?? (await readText(tree, '.dockerignore'))
  const pieces = inPieces(archive(tree.entries(new IgnoreRules(ignored ?? '')), text))
  return { dockerfile: packedDockerfile, registries: readDockerfile(text, args).registries, pieces }
}

interface Tree {
  nameOf(path: string): string
  read(path: string): Promise<Uint8Array | undefined>
  entries(rules: IgnoreRules): AsyncIterable<Buffer> | Iterable<Buffer>
}

/** A misread `.dockerignore` would exclude nothing, so secrets would end up in the image. */
async function readText(tree: Tree, path: string): Promise<string | undefined> {
  const bytes = await tree.read(path)
  const text = bytes && decodeCommented(bytes)
  if (typeof text === 'object') throw invalidSpecError('build', `${tree.nameOf(path)} ${text.why}`, path)
  return text
}

async function treeOnDisk(root: string): Promise<Tree> {
  const found = await stat(root).catch(() => undefined)
  if (found?.isDirectory() !== true) throw invalidSpecError('build.context', `${root} is not a directory on this machine`, root)
  const nameOf = (path: string): string => resolve(root, path)
  const real = await realpath(root)
  return { nameOf, read: (path) => readIfAny(nameOf(path)), entries: (rules) => entriesBelow(real, '', rules) }
}

/** Files in memory have no modes. All are executable, as in a context that Docker packs on Windows, so that scripts can run. */
function treeInMemory(input: Files): Tree {
  if (typeof input !== 'object' || input === null)
    throw invalidSpecError('build.context', 'expected a directory, or files by their paths', undefined)
  const files = new Map(Object.entries(input).map(([path, data]) => [posix.normalize(path), Buffer.from(toBytes(data))]))
  const outside = [...files.keys()].find((path) => /^(?:\/|\.\.?(?:\/|$))|\/$|\0/.test(path))
  if (outside !== undefined)
    throw invalidSpecError('build.context', `${outside} is not the path of a file inside the context`, outside)
  const header = (path: string, type: 'file' | 'directory', sizeBytes: number): Buffer =>
    headerOf({ path: Buffer.from(path).toString('latin1'), type, mode: 0o755, sizeBytes, modifiedMs: 0 })
  return {
    nameOf: (path) => path,
    read: async (path) => files.get(posix.normalize(path)),
    *entries(rules) {
      const directories = new Set<string>()
      for (const [path, data] of [...files].sort(([a], [b]) => (a < b ? -1 : 1))) {
        if (path === '.dockerignore' || rules.excludes(path)) continue
        for (const { index } of path.matchAll(/\//g)) {
          const directory = path.slice(0, index)
          if (!directories.has(directory)) yield header(directory, 'directory', 0)
          directories.add(directory)
        }
        yield header(path, 'file', data.length)
        for (let at = 0; at < data.length; at += pieceBytes) yield data.subarray(at, at + pieceBytes)
        yield paddingOf(data.length)
      }
    },
  }
}

async function readIfAny(path: string): Promise<Uint8Array | undefined> {
  try {
    return await readFile(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw invalidSpecError('build', `${path} cannot be read: ${messageOf(error)}`, path)
  }
}

async function* archive(entries: ReturnType<Tree['entries']>, dockerfile: string): AsyncGenerator<Buffer> {
  yield* entries
  yield* textEntry(packedDockerfile, dockerfile)
  // The classic builder drops these two files from the context if the ignore file lists them, so `COPY .` does not see them.
  yield* textEntry('.dockerignore', `.dockerignore\n${packedDockerfile}\n`)
  yield archiveEnd
}

function textEntry(path: string, text: string): readonly Buffer[] {
  const data = Buffer.from(text)
  return [headerOf({ path, type: 'file', mode: 0o644, sizeBytes: data.length, modifiedMs: 0 }), data, paddingOf(data.length)]
}

/** Links are packed as links and never followed. Sockets, pipes, devices and a peer's files are left out. */
async function* entriesBelow(root: string, directory: string, rules: IgnoreRules): AsyncGenerator<Buffer> {
  const onDisk = (path: string): Buffer => Buffer.concat([Buffer.from(`${root}/`), Buffer.from(path, 'latin1')])
  for (const name of withoutPeerFiles((await readdir(onDisk(directory), 'latin1')).sort())) {
    const path = `${directory}${name}`
    const readable = Buffer.from(path, 'latin1').toString()
    const isExcluded = path === '.dockerignore' || rules.excludes(readable)
    if (isExcluded && !rules.mayIncludeBelow(readable)) continue
    const file = onDisk(path)
    const stats = await lstat(file)
    // Windows has no modes. Docker's own client also makes everything executable there.
    const entry = { path, mode: process.platform === 'win32' ? 0o755 : stats.mode, modifiedMs: stats.mtimeMs, sizeBytes: 0 }
    if (stats.isDirectory()) {
      if (!isExcluded) yield headerOf({ ...entry, type: 'directory' })
      yield* entriesBelow(root, `${path}/`, rules)
    } else if (!isExcluded && stats.isSymbolicLink()) {
      yield headerOf({ ...entry, type: 'link', link: await readLink(file) })
    } else if (!isExcluded && stats.isFile()) {
      yield headerOf({ ...entry, type: 'file', sizeBytes: stats.size })
      yield* contentOf(file, stats.size)
    }
  }
}

async function* contentOf(file: Buffer, sizeBytes: number): AsyncGenerator<Buffer> {
  if (sizeBytes === 0) return
  const stream = createReadStream(file, { end: sizeBytes - 1 })
  yield* stream
  if (stream.bytesRead < sizeBytes)
    throw invalidSpecError('build.context', `${String(file)} changed while it was read; build again`, String(file))
  yield paddingOf(sizeBytes)
}

async function* inPieces(chunks: AsyncIterable<Buffer>): AsyncGenerator<Uint8Array> {
  const buffered: Buffer[] = []
  let bufferedBytes = 0
  for await (const chunk of chunks) {
    buffered.push(chunk)
    bufferedBytes += chunk.length
    if (bufferedBytes < pieceBytes) continue
    bufferedBytes = 0
    yield Buffer.concat(buffered.splice(0))
  }
  if (bufferedBytes > 0) yield Buffer.concat(buffered)
}

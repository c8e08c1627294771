/** Packs a directory as the context of a build. */
import { createReadStream } from 'node:fs'
import { lstat, readdir, readFile, readlink, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { messageOf } from '../base/errors.js'
import { readDockerfile } from '../model/dockerfile.js'
import { invalid } from '../model/validate.js'
import { IgnoreRules } from './dockerignore.js'
import { archiveEnd, headerOf, paddingOf } from './tar.js'

export interface ContextSource {
  readonly context: string
  readonly dockerfile?: string | undefined
  readonly dockerfileInline?: string | undefined
  readonly args?: Readonly<Record<string, string>> | undefined
}

export interface BuildContext {
  /** The Dockerfile's path in the archive. */
  readonly dockerfile: string
  /** The registries of the base images. The building node receives only the logins for these. */
  readonly registries: readonly string[]
  /** The tar archive, read from disk as it is consumed. */
  readonly pieces: AsyncIterable<Uint8Array>
}

/** The Dockerfile may be inline, ignored or outside the context, so it always travels under this name. */
const packedDockerfile = '.dockerfile.skein'
/** Larger pieces would hold up other calls on a slow link. Smaller pieces cost more round trips. */
const pieceBytes = 256 * 1024

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if the directory or the Dockerfile is missing */
export async function openContext({
  context,
  dockerfile = 'Dockerfile',
  dockerfileInline,
  args = {},
}: ContextSource): Promise<BuildContext> {
  const found = await stat(context).catch(() => undefined)
  if (found?.isDirectory() !== true) throw invalid('build.context', `${context} is not a directory on this machine`, context)
  const path = resolve(context, dockerfile)
  const text = dockerfileInline ?? (await readIfAny(path))
  if (text === undefined) throw invalid('build.dockerfile', `${path} does not exist`, dockerfile)
  const ignored = (await readIfAny(`${path}.dockerignore`)) ?? (await readIfAny(join(context, '.dockerignore')))
  const pieces = inPieces(archive(context, text, new IgnoreRules(ignored ?? '')))
  return { dockerfile: packedDockerfile, registries: readDockerfile(text, args).registries, pieces }
}

async function readIfAny(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw invalid('build', `${path} cannot be read: ${messageOf(error)}`, path)
  }
}

async function* archive(root: string, dockerfile: string, rules: IgnoreRules): AsyncGenerator<Buffer> {
  yield* entriesBelow(root, '', rules)
  yield* textEntry(packedDockerfile, dockerfile)
  // The classic builder drops these two files from the context if the ignore file lists them, so `COPY .` does not see them.
  yield* textEntry('.dockerignore', `.dockerignore\n${packedDockerfile}\n`)
  yield archiveEnd
}

function textEntry(path: string, text: string): readonly Buffer[] {
  const data = Buffer.from(text)
  return [headerOf({ path, type: 'file', mode: 0o644, sizeBytes: data.length, modifiedMs: 0 }), data, paddingOf(data.length)]
}

/** Links are packed as links and never followed. Sockets, pipes and devices are left out. */
async function* entriesBelow(root: string, directory: string, rules: IgnoreRules): AsyncGenerator<Buffer> {
  const onDisk = (path: string): Buffer => Buffer.concat([Buffer.from(`${root}/`), Buffer.from(path, 'latin1')])
  for (const name of (await readdir(onDisk(directory), 'latin1')).sort()) {
    const path = `${directory}${name}`
    const readable = Buffer.from(path, 'latin1').toString()
    const isExcluded = path === '.dockerignore' || rules.excludes(readable)
    if (isExcluded && !rules.mayIncludeBelow(readable)) continue
    const file = onDisk(path)
    const stats = await lstat(file)
    const entry = { path, mode: stats.mode, modifiedMs: stats.mtimeMs, sizeBytes: 0 }
    if (stats.isDirectory()) {
      if (!isExcluded) yield headerOf({ ...entry, type: 'directory' })
      yield* entriesBelow(root, `${path}/`, rules)
    } else if (!isExcluded && stats.isSymbolicLink()) {
      yield headerOf({ ...entry, type: 'link', link: await readlink(file, 'latin1') })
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
    throw invalid('build.context', `${String(file)} changed while it was read; build again`, String(file))
  yield paddingOf(sizeBytes)
}

async function* inPieces(chunks: AsyncIterable<Buffer>): AsyncGenerator<Uint8Array> {
  const held: Buffer[] = []
  let heldBytes = 0
  for await (const chunk of chunks) {
    held.push(chunk)
    heldBytes += chunk.length
    if (heldBytes < pieceBytes) continue
    heldBytes = 0
    yield Buffer.concat(held.splice(0))
  }
  if (heldBytes > 0) yield Buffer.concat(held)
}

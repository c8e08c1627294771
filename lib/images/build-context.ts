/** Packs a directory as the context of a build. */
import { createReadStream } from 'node:fs'
import { lstat, readdir, readFile, readlink, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { messageOf } from '../base/errors.js'
import { readImage } from '../model/image.js'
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
  /** The registries of the base images. */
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
  return { dockerfile: packedDockerfile, registries: registriesOf(text, args), pieces }
}

async function readIfAny(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw invalid('build', `${path} cannot be read: ${messageOf(error)}`, path)
  }
}

/** Finds the images after `FROM` and `--from=`. The building node receives only the logins for their registries. */
function registriesOf(dockerfile: string, args: Readonly<Record<string, string>>): readonly string[] {
  const text = dockerfile.replace(/\\\r?\n/g, ' ')
  const values = new Map(Object.entries(args))
  const expand = (word: string): string =>
    word.replace(/\$\{?(\w+)(?::-([^}]*))?\}?/g, (_whole, name: string, fallback?: string) => values.get(name) ?? fallback ?? '')
  for (const [, name = '', value = ''] of text.matchAll(/^[ \t]*ARG\s+(\w+)=["']?([^\s"']*)/gim))
    if (!values.has(name)) values.set(name, expand(value))
  const stages = new Set(['scratch'])
  const registries = new Set<string>()
  for (const [, word = '', stage] of text.matchAll(/(?:^[ \t]*FROM\s+(?:--\S+\s+)*|--from=)(\S+)(?:[ \t]+AS\s+(\S+))?/gim)) {
    const image = stages.has(word) || /^\d+$/.test(word) ? undefined : readImage(expand(word))
    if (image !== undefined) registries.add(image.registry)
    if (stage !== undefined) stages.add(stage)
  }
  return [...registries]
}

async function* archive(root: string, dockerfile: string, rules: IgnoreRules): AsyncGenerator<Buffer> {
  yield* entriesBelow(root, '', rules)
  yield* textEntry(packedDockerfile, dockerfile)
  // The engine drops these two files from the context if the ignore file lists them, so `COPY .` does not see them.
  yield* textEntry('.dockerignore', `.dockerignore\n${packedDockerfile}\n`)
  yield archiveEnd
}

function textEntry(path: string, text: string): readonly Buffer[] {
  const data = Buffer.from(text)
  return [headerOf({ path, type: 'file', mode: 0o644, sizeBytes: data.length, modifiedMs: 0 }), data, paddingOf(data.length)]
}

/** Links are packed as links and never followed. Sockets, pipes and devices are left out. */
async function* entriesBelow(root: string, directory: string, rules: IgnoreRules): AsyncGenerator<Buffer> {
  for (const name of (await readdir(join(root, directory))).sort()) {
    const path = `${directory}${name}`
    const isExcluded = path === '.dockerignore' || rules.excludes(path)
    if (isExcluded && !rules.mayIncludeBelow(path)) continue
    const file = join(root, path)
    const stats = await lstat(file)
    const entry = { path, mode: stats.mode, modifiedMs: stats.mtimeMs, sizeBytes: 0 }
    if (stats.isDirectory()) {
      if (!isExcluded) yield headerOf({ ...entry, type: 'directory' })
      yield* entriesBelow(root, `${path}/`, rules)
    } else if (!isExcluded && stats.isSymbolicLink()) {
      yield headerOf({ ...entry, type: 'link', link: await readlink(file) })
    } else if (!isExcluded && stats.isFile()) {
      yield headerOf({ ...entry, type: 'file', sizeBytes: stats.size })
      yield* contentOf(file, stats.size)
    }
  }
}

async function* contentOf(file: string, sizeBytes: number): AsyncGenerator<Buffer> {
  if (sizeBytes === 0) return
  const stream = createReadStream(file, { end: sizeBytes - 1 })
  yield* stream
  if (stream.bytesRead < sizeBytes) throw invalid('build.context', `${file} changed while it was read; build again`, file)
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

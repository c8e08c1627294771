/** Builds one image: with BuildKit where it can be used, and otherwise with the classic builder. */
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type DockerfileInfo, readDockerfile, withoutFrontend } from '../../../../model/data/dockerfile.js'
import { canonicalImage, parseImage, readImage } from '../../../../model/data/image.js'
import type { EngineCalls } from '../../engine-store.js'
import type { Engine } from '../engine.js'
import type { ImageLedger } from '../images/image-ledger.js'
import { pullImage } from '../images/image-pull.js'
import { eventsOf, failureOf, inspectImage, loginsHeader } from '../images/image-requests.js'
import { fetchSkippedLayers } from './base-layers.js'
import { chooseBuilder, mayRetryClassic, platformArgs, platformOf } from './choose-builder.js'
import { type ContextEntry, type ContextFile, fileEntry } from './context-file.js'
import { LineJoiner } from './output.js'
import { openSession } from './session.js'
import { BuildTrace } from './trace.js'

export type StartBuildParams = EngineCalls['startBuild'][0]

export interface BuildJob extends StartBuildParams {
  readonly engine: Engine
  readonly context: ContextFile
  readonly signal: AbortSignal
  print(text: string): void
  /** The latest lines that were printed. */
  readonly output: readonly string[]
  /** Receives the id of each stage that the classic builder leaves as an image. */
  staged(id: string): void
  /** The name that the result gets. No other build has it. */
  readonly tag: string
}

/** BuildKit's own limit. */
const dockerfileBytesMax = 16 * 1024 ** 2

export async function buildImage(ledger: ImageLedger, job: BuildJob): Promise<void> {
  const { engine, settings, signal } = job
  const entries = await job.context.entries()
  const dockerfile = await withFrontend(job, await dockerfileOf(job, entries))
  const info = readDockerfile(dockerfile, settings.args, settings.target)
  await runBuilder(job, dockerfile, info, entries)
  // The classic builder pulls base images itself, so they are certain to exist only now.
  for (const { image } of info.bases) {
    try {
      const base = await inspectImage(engine, image, signal)
      if (base !== undefined) await fetchSkippedLayers(ledger, job, image, base)
    } catch (error) {
      signal.throwIfAborted()
      // The result does not need the layers of its earlier stages.
      job.print(`warning: the engine lacks layers of ${image}: ${failureOf(error).why}`)
    }
  }
}

async function runBuilder(
  job: BuildJob,
  dockerfile: string,
  info: DockerfileInfo,
  entries: readonly ContextEntry[],
): Promise<void> {
  const { engine, settings, signal } = job
  if (chooseBuilder(info, settings, await engine.version(signal)) === 'classic') return await buildClassic(job, info)
  // BuildKit keeps no base image, so the next build would need the registry again.
  for (const base of info.bases) {
    const failure = await fetchImage(job, base.image, platformOf(base, settings))
    // Without `pull`, leave the failure to the builder, which may resolve the name differently.
    if (failure !== undefined && settings.pull) throw new Error(failure)
  }
  try {
    const context = entries.filter((entry) => entry.path !== settings.dockerfile && entry.path !== '.dockerignore')
    await buildWithKit(job, dockerfile, context)
  } catch (error) {
    const { why } = failureOf(error)
    if (signal.aborted || !mayRetryClassic(info, why, job.output)) throw error
    job.print(`BuildKit failed, so the classic builder takes over: ${why}`)
    await buildClassic(job, info)
  }
}

export async function dockerfileOf({ settings }: BuildJob, entries: readonly ContextEntry[]): Promise<string> {
  const file = entries.find(({ path }) => path === settings.dockerfile)
  if (file === undefined || file.sizeBytes > dockerfileBytesMax)
    throw new Error('the Dockerfile is missing, or larger than 16 MiB')
  return await text(Readable.from(file.content()))
}

/**
 * Pulls the image that a `# syntax=` line names. If that fails for Docker's own frontend, which is only a newer version of the
 * engine's parser, the line is dropped and the build continues.
 */
async function withFrontend(job: BuildJob, dockerfile: string): Promise<string> {
  const { frontend = '' } = readDockerfile(dockerfile)
  const reference = readImage(frontend)
  if (reference === undefined || (await fetchImage(job, frontend)) === undefined) return dockerfile
  if (!/^docker\.io\/docker\/dockerfile[:@]/.test(canonicalImage(reference))) return dockerfile
  job.print(`the engine's own parser stands in for ${frontend}`)
  return withoutFrontend(dockerfile)
}

/** Resolves with the reason if the image is needed from its registry and could not be pulled. */
async function fetchImage(
  { engine, settings, logins, signal, print }: BuildJob,
  image: string,
  platform?: string,
): Promise<string | undefined> {
  if (!settings.pull && (await inspectImage(engine, image, signal)) !== undefined) return undefined
  print(`pulling ${image}`)
  const host = {
    credentials: async () => logins[parseImage(image).registry],
    progress: (_image: string, message: string) => print(`pulling ${image}: ${message}`),
  }
  try {
    await pullImage(engine, host, image, platform, signal)
    return undefined
  } catch (error) {
    signal.throwIfAborted()
    const failure = `${image} was not pulled: ${failureOf(error).why}`
    print(failure)
    return failure
  }
}

async function buildWithKit(job: BuildJob, dockerfile: string, context: readonly ContextEntry[]): Promise<void> {
  const { engine, logins, signal } = job
  const directories = new Map(Object.entries({ context, dockerfile: [fileEntry('Dockerfile', Buffer.from(dockerfile))] }))
  const session = await openSession(engine, { directories, logins }, signal)
  const trace = new BuildTrace()
  try {
    const query = {
      ...queryOf(job, {}),
      version: 2,
      remote: 'client-session',
      session: session.id,
      pull: false,
      dockerfile: 'Dockerfile',
    }
    for await (const { id, aux } of eventsOf(engine, '/build', { query, signal }))
      if (id === 'moby.buildkit.trace' && typeof aux === 'string') job.print(trace.linesOf(Buffer.from(aux, 'base64')).join('\n'))
  } finally {
    job.print(trace.flush().join('\n'))
    session.close()
  }
}

export async function buildClassic(job: BuildJob, info: DockerfileInfo, archive = job.context.archive()): Promise<void> {
  const { engine, settings, logins, signal } = job
  const query = queryOf(job, platformArgs(info, settings, await engine.version(signal)))
  // The engine's response carries the failure, if the file is closed under a cancelled upload.
  const file = Readable.from(archive).on('error', () => undefined)
  const joiner = new LineJoiner()
  try {
    for await (const { stream, status, id, aux } of eventsOf(engine, '/build', {
      query,
      headers: loginsHeader(logins),
      file,
      signal,
    })) {
      if (stream !== undefined) job.print(joiner.add(stream).join('\n'))
      else if (id === undefined) job.print(status ?? '')
      if (typeof aux === 'object' && aux.ID !== undefined) job.staged(aux.ID)
    }
  } finally {
    job.print(joiner.flush().join('\n'))
  }
}

function queryOf({ settings, tag }: BuildJob, defaults: Readonly<Record<string, string>>) {
  const { dockerfile, args, labels = {}, target, network, platform, noCache, pull } = settings
  const texts = { buildargs: JSON.stringify({ ...defaults, ...args }), labels: JSON.stringify(labels) }
  return { t: tag, dockerfile, target, platform, pull, networkmode: network, nocache: noCache, forcerm: true, ...texts }
}

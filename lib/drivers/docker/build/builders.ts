/** Builds one image: with BuildKit where it can be used, and otherwise with the classic builder. */
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type DockerfileFacts, readDockerfile, withoutFrontend } from '../../../model/dockerfile.js'
import { canonicalImage, parseImage, readImage } from '../../../model/image.js'
import type { EngineCalls } from '../../engine-store.js'
import type { Engine } from '../engine.js'
import { pull } from '../image-pull.js'
import { eventsOf, failureOf, inspectImage, loginsHeader } from '../image-requests.js'
import { chooseBuilder, mayRetryClassic, platformArgs } from './choose-builder.js'
import { type ContextEntry, type ContextFile, fileEntry } from './context-file.js'
import { openSession } from './session.js'
import { Trace } from './trace.js'

export type BuildOrder = EngineCalls['startBuild'][0]

export interface BuildJob extends BuildOrder {
  readonly engine: Engine
  readonly context: ContextFile
  readonly signal: AbortSignal
  print(text: string): void
  /** The latest lines that were printed. */
  readonly output: readonly string[]
  /** Receives the id of each stage that the classic builder leaves as an image. */
  staged(id: string): void
}

/** BuildKit's own limit. */
const dockerfileBytesMax = 16 * 1024 ** 2

export async function buildImage(job: BuildJob): Promise<void> {
  const { engine, settings, signal } = job
  const entries = await job.context.entries()
  const file = entries.find(({ path }) => path === settings.dockerfile)
  if (file === undefined || file.sizeBytes > dockerfileBytesMax)
    throw new Error('the Dockerfile is missing, or larger than 16 MiB')
  const dockerfile = await withFrontend(job, await text(Readable.from(file.content())))
  const facts = readDockerfile(dockerfile, settings.args)
  if (chooseBuilder(facts, settings, await engine.version(signal)) === 'classic') return await buildClassic(job, facts)
  // BuildKit keeps no base image, so the next build would need the registry again. An image of another platform must not take the tag.
  for (const base of settings.platform === undefined ? facts.bases : []) await fetchImage(job, base)
  try {
    const context = entries.filter((entry) => entry !== file && entry.path !== '.dockerignore')
    await buildWithKit(job, dockerfile, context)
  } catch (error) {
    const { why } = failureOf(error)
    if (signal.aborted || !mayRetryClassic(facts, why, job.output)) throw error
    job.print(`BuildKit failed, so the classic builder takes over: ${why}`)
    await buildClassic(job, facts)
  }
}

/** Docker's own frontend is only a newer version of the engine's parser, so a build goes on without it. */
async function withFrontend(job: BuildJob, dockerfile: string): Promise<string> {
  const { frontend = '' } = readDockerfile(dockerfile)
  const reference = readImage(frontend)
  if (reference === undefined || (await fetchImage(job, frontend))) return dockerfile
  if (!/^docker\.io\/docker\/dockerfile[:@]/.test(canonicalImage(reference))) return dockerfile
  job.print(`the engine's own parser stands in for ${frontend}`)
  return withoutFrontend(dockerfile)
}

/** Resolves with whether the engine has the image afterwards. The builder reports a missing image, if a stage needs it. */
async function fetchImage({ engine, settings, logins, signal, print }: BuildJob, image: string): Promise<boolean> {
  const isPresent = (await inspectImage(engine, image, signal)) !== undefined
  if (isPresent && !settings.pull) return true
  print(`pulling ${image}`)
  const host = {
    credentials: async () => logins[parseImage(image).registry],
    progress: (_image: string, words: string) => print(`pulling ${image}: ${words}`),
  }
  try {
    await pull(engine, host, image, undefined, signal)
    return true
  } catch (error) {
    signal.throwIfAborted()
    print(`${image} was not pulled: ${failureOf(error).why}`)
    return isPresent
  }
}

async function buildWithKit(job: BuildJob, dockerfile: string, context: readonly ContextEntry[]): Promise<void> {
  const { engine, logins, signal } = job
  const directories = new Map(Object.entries({ context, dockerfile: [fileEntry('Dockerfile', Buffer.from(dockerfile))] }))
  const session = await openSession(engine, { directories, logins }, signal)
  try {
    const query = { ...queryOf(job, {}), version: 2, remote: 'client-session', session: session.id, dockerfile: 'Dockerfile' }
    const trace = new Trace()
    for await (const { id, aux } of eventsOf(engine, '/build', { query, signal }))
      if (id === 'moby.buildkit.trace' && typeof aux === 'string') job.print(trace.linesOf(Buffer.from(aux, 'base64')).join('\n'))
  } finally {
    session.close()
  }
}

async function buildClassic(job: BuildJob, facts: DockerfileFacts): Promise<void> {
  const { engine, settings, logins, signal } = job
  const query = queryOf(job, platformArgs(facts, settings, await engine.version(signal)))
  // The engine's answer carries the failure, if the file is closed under a cancelled upload.
  const file = Readable.from(job.context.archive()).on('error', () => undefined)
  for await (const { stream, status, id, aux } of eventsOf(engine, '/build', {
    query,
    headers: loginsHeader(logins),
    file,
    signal,
  })) {
    job.print(stream ?? (id === undefined ? (status ?? '') : ''))
    if (typeof aux === 'object' && aux.ID !== undefined) job.staged(aux.ID)
  }
}

function queryOf({ settings }: BuildJob, defaults: Readonly<Record<string, string>>) {
  const { image, dockerfile, args, labels = {}, target, network, platform, noCache, pull } = settings
  const texts = { buildargs: JSON.stringify({ ...defaults, ...args }), labels: JSON.stringify(labels) }
  return { t: image, dockerfile, target, platform, pull, networkmode: network, nocache: noCache, forcerm: true, ...texts }
}

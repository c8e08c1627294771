/**
 * Builds and pushes images for a tenant (an isolated namespace) on a Docker engine that it shares with others. Its base images
 * get namespace-scoped names, and its build steps run by default on an isolated network. That needs the classic builder, because
 * BuildKit runs commands only on the default bridge or in the host's network.
 */
import { randomUUID } from 'node:crypto'
import type Dockerode from 'dockerode'
import { hourMs } from '../../../../base/clock.js'
import { type BaseImage, readDockerfile } from '../../../../model/data/dockerfile.js'
import { parseImage } from '../../../../model/data/image.js'
import { scopedImage } from '../../../../model/tenants/scope.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import type { ImageLedger } from '../images/image-ledger.js'
import { pushingMarkerTag } from '../images/image-marks.js'
import { pullImage } from '../images/image-pull.js'
import { failureOf, inspectImage, tagImage } from '../images/image-requests.js'
import { lendImage, pinForTenant } from '../images/tenant-images.js'
import { fetchSkippedLayers } from './base-layers.js'
import { type BuildJob, buildClassic, dockerfileOf } from './builders.js'
import { platformArgs } from './choose-builder.js'
import { giveName } from './name-lock.js'
import { confineDockerfile, isPlainTrigger } from './tenant-dockerfile.js'

export interface TenantDeps {
  readonly cluster: string
  readonly ledger: ImageLedger
  /** Runs `work` with the name of a network that has the namespace's isolation, and none of its services. */
  withNetwork(job: BuildJob, work: (network: string) => Promise<void>): Promise<void>
}

/** A base image is kept this long, so that the builds of one afternoon pull it once. */
const baseRetentionMs = 4 * hourMs

export async function buildForTenant(deps: TenantDeps, job: BuildJob): Promise<void> {
  const { engine, settings, signal } = job
  const original = await dockerfileOf(job, await job.context.entries())
  const info = readDockerfile(original, settings.args, settings.target)
  const openArgs = ['BUILD', 'TARGET'].flatMap((side) => ['PLATFORM', 'OS', 'ARCH', 'VARIANT'].map((part) => side + part))
  const args = { ...platformArgs({ ...info, openArgs }, settings, await engine.version(signal)), ...settings.args }
  // Rewrite the Dockerfile so that it refers to images only by this namespace's scoped names.
  const { text, bases } = confineDockerfile(original, { ...settings, args }, job)
  for (const base of bases) await fetchBase(deps, job, base)
  // The context cannot hold a file of this name. The engine removes both files before it builds, because the ignore file lists them.
  const dockerfile = `.dockerfile.${randomUUID()}`
  const ignored = `.dockerignore\n${dockerfile}\n`
  const archive = job.context.archiveBetween([dockerfile, text], ['.dockerignore', ignored], settings.dockerfile)
  const build = (network: string): Promise<void> => {
    const own = { ...settings, dockerfile, network, target: undefined, pull: false }
    return buildClassic({ ...job, settings: own, logins: {} }, info, archive)
  }
  const { network = 'default' } = settings
  await (network === 'default' ? deps.withNetwork(job, build) : build(network))
}

/** Makes a base image available under its namespace-scoped name, and protects it from pruning for `baseRetentionMs`. */
async function fetchBase({ cluster, ledger }: TenantDeps, job: BuildJob, { image, platform }: BaseImage): Promise<void> {
  const { engine, settings, logins, signal, print } = job
  let found = settings.pull ? undefined : await inspectImage(engine, scopedImage(job, image), signal)
  try {
    if (found === undefined) {
      print(`pulling ${image}`)
      const credentials = logins[parseImage(image).registry]
      // Check that the tenant's own credentials give access to the image, and resolve its digest, so that the pull moves no tag.
      const pinned = await pinForTenant(engine, image, credentials, signal)
      const host = {
        credentials: async () => credentials,
        progress: (_: string, message: string) => print(`pulling ${image}: ${message}`),
      }
      await ledger.bring(engine, pinned, baseRetentionMs, signal, () => pullImage(engine, host, pinned, platform, signal))
      found = await engine.read<Dockerode.ImageInspectInfo>(`/images/${pinned}/json`, { signal })
      await lendImage({ engine, cluster }, job, { id: found.Id, name: image }, signal)
    }
    ledger.hold(found.Id, baseRetentionMs)
    await fetchSkippedLayers(ledger, job, image, found)
  } catch (error) {
    throw new Error(`${image} was not pulled: ${failureOf(error).why}`)
  }
  // The engine shows no configuration while an image lacks layers, so it is read again.
  const { Config } = await engine.read<Dockerode.ImageInspectInfo>(`/images/${found.Id}/json`, { signal })
  if (!((Config?.OnBuild ?? []) as readonly string[]).every(isPlainTrigger))
    throw new Error(
      `${image} has an ONBUILD instruction with flags or a URL, which a namespace's build cannot run; use another base image`,
    )
}

/**
 * An engine pushes only an image that has the registry's name. So the image gets that name for the time of the push, and a marker
 * that hides the name from this cluster's other look-ups. Call it through `withNameLock`.
 * @throws {Error} if the name is in use on this engine
 */
export async function underPublicName<T>(engine: Engine, id: string, image: string, push: () => Promise<T>): Promise<T> {
  const marker = pushingMarkerTag(image)
  // Use a signal that never aborts, because a cancelled build must still remove the name.
  const signal = new AbortController().signal
  if ((await inspectImage(engine, image, signal)) !== undefined)
    throw new Error(`the push failed: the name ${image} is in use on this node; choose another tag`)
  await tagImage(engine, id, marker, signal)
  await giveName(engine, id, image, signal)
  try {
    return await push()
  } finally {
    const isStillHidden = (await inspectImage(engine, image, signal)) === undefined
    for (const name of isStillHidden ? [image, marker] : [marker])
      await engine.call('DELETE', `/images/${name}`).catch(ignoreStatuses(404))
  }
}

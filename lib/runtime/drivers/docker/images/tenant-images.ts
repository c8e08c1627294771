/**
 * Decides which of an engine's images a namespace (tenant) may use, since all namespaces share the engine. Lending an image
 * grants that access: it adds tags that are specific to the namespace, named by `scopedImage`.
 */

import { type Credentials, dockerHub, parseImage, registryErrorMessage } from '../../../../model/data/image.js'
import { type Scoped, scopedImage } from '../../../../model/tenants/scope.js'
import type { Engine } from '../engine.js'
import { accessOf, queryRegistry } from './image-lookup.js'
import { markerTagOf } from './image-marks.js'
import { tagImage } from './image-requests.js'

/** The registry's response is small. A longer timeout would only delay the report of why a task cannot start. */
const requestTimeoutMs = 60_000

/**
 * Checks that the namespace's own credentials give access to the image, because an engine uses a cached digest without contacting
 * the registry. Resolves with the reference to pull. It includes the digest, so the pull moves no tag.
 * @throws {Error} if the registry does not deliver the image
 */
export async function pinForTenant(
  engine: Engine,
  image: string,
  credentials: Credentials | undefined,
  stop: AbortSignal,
): Promise<string> {
  const reference = parseImage(image)
  const signal = AbortSignal.any([stop, AbortSignal.timeout(requestTimeoutMs)])
  // A tenant's own registry could claim any digest, so it has to show the manifest. Docker Hub would count that as a pull.
  const access = reference.registry === dockerHub ? undefined : await accessOf(engine, reference.registry, credentials, signal)
  const { hashManifest } = await import('./registry-client.js')
  const response = await (access === undefined
    ? queryRegistry(engine, { image, ...(credentials && { credentials }) }, signal)
    : hashManifest(reference, access))
  if (response.type !== 'found') throw new Error(registryErrorMessage(reference.registry, response, credentials))
  if ((reference.digest ?? response.digest) !== response.digest)
    throw new Error(
      registryErrorMessage(reference.registry, { type: 'missing', why: 'the manifest has another digest' }, credentials),
    )
  return `${image.replace(/@.*/, '')}@${response.digest}`
}

/**
 * Lets the namespace use the image by its id and by `name`. Each tag gets a marker tag, so that the cluster can remove it with
 * the image.
 */
export async function lendImage(
  { engine, cluster }: { readonly engine: Engine; readonly cluster: string },
  owner: Scoped,
  { id, name }: { readonly id: string; readonly name: string },
  signal: AbortSignal,
): Promise<void> {
  for (const each of [id, name]) await lendTag({ engine, cluster }, id, scopedImage(owner, each), signal)
}

export async function lendTag(
  { engine, cluster }: { readonly engine: Engine; readonly cluster: string },
  id: string,
  tag: string,
  signal: AbortSignal,
): Promise<void> {
  await tagImage(engine, id, markerTagOf(cluster, 'lent', id, tag), signal)
  await tagImage(engine, id, tag, signal)
}

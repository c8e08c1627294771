/**
 * Image lookups that a node performs for the leader: what a tag refers to in the local engine or in its registry, and whether
 * registry credentials are valid.
 */

import { lookup } from 'node:dns/promises'
import { BlockList, isIPv6 } from 'node:net'
import {
  type Credentials,
  dockerHub,
  isLoopbackRegistry,
  parseImage,
  readImage,
  tokenUser,
} from '../../../../model/data/image.js'
import { scopedImage } from '../../../../model/tenants/scope.js'
import type { EngineCalls, RegistryAnswer } from '../../engine-store.js'
import { type Engine, type EngineSetup, isPodman, statusOf } from '../engine.js'
import { markerTagOf } from './image-marks.js'
import { forPlatform } from './image-platform.js'
import { authHeader, failureOf, inspectImage, serverOf } from './image-requests.js'
import type { RegistryAccess } from './registry-client.js'

/**
 * Looks an image up in the local engine, under the name that it has for the namespace `owner`. Returns `{}` if it is absent.
 * `digest` is its digest in the registry; Podman gives locally built images one too, hence `isUnproven`.
 */
export async function findImage(
  engine: Engine,
  cluster: string,
  { image, ...owner }: EngineCalls['findImage'][0],
  signal: AbortSignal,
): Promise<EngineCalls['findImage'][1]> {
  const { registry, repository } = parseImage(image)
  const found = await inspectImage(engine, scopedImage(owner, image), signal)
  if (found === undefined) return {}
  const { Id: id, RepoTags, RepoDigests, Created } = found
  // An engine that cannot create a container, as on a full disk, still has the image.
  const { info } = await forPlatform(engine, { name: id, info: found }, undefined, signal).catch(() => ({ info: found }))
  const volumes = Object.keys(info.Config?.Volumes ?? {})
  const local = { id, ...(volumes.length > 0 && { volumes }) }
  const digest = (RepoDigests ?? [])
    .map(readImage)
    .find((each) => each?.registry === registry && each.repository === repository)?.digest
  // A `built` marker tag shows that this cluster built the image here, so a digest does not prove that a registry has it.
  if (digest === undefined || RepoTags?.includes(markerTagOf(cluster, 'built', id, scopedImage(owner, image)))) return local
  // An image need not have a date.
  const createdAtMs = Date.parse(Created) || 0
  return { ...local, digest, createdAtMs, ...(isPodman(await engine.version(signal)) && { isUnproven: true }) }
}

/**
 * Resolves a tag to a digest in its registry. The node sends a HEAD request itself, because the engine's lookup counts against
 * Docker Hub's pull limit, and Podman has none. It falls back on the engine where the engine's proxy, mirrors or client
 * certificates may be needed, and after status 403, which may come from a filter that lets only known clients pass.
 */
export async function queryRegistry(
  engine: Engine,
  { image, credentials }: EngineCalls['askRegistry'][0],
  signal: AbortSignal,
): Promise<RegistryAnswer> {
  const reference = parseImage(image)
  const { lookUpTag } = await import('./registry-client.js')
  const access = await accessOf(engine, reference.registry, credentials, signal)
  const own = access && (await lookUpTag(reference, access))
  const isFinal = own?.type === 'found' || (own?.type === 'unreachable' ? own.isOverloaded : !own?.isForbidden)
  if (own !== undefined && (isFinal || isPodman(await engine.version(signal))))
    return own.type === 'found' ? own : { type: own.type, why: own.why }
  try {
    const headers = authHeader(reference.registry, credentials)
    const response = await engine.read<{ Descriptor: { digest: string } }>(`/distribution/${image}/json`, { headers, signal })
    return { type: 'found', digest: response.Descriptor.digest }
  } catch (error) {
    if (own?.type === 'denied') return { type: own.type, why: own.why }
    const { type, why } = failureOf(error, credentials)
    return { type: type === 'missing' || type === 'denied' ? type : 'unreachable', why }
  }
}

/**
 * Resolves with null if the registry accepts the credentials. The engine checks them with its own certificates and proxy, and
 * stores nothing.
 */
export async function checkLogin(
  engine: Engine,
  { registry, credentials }: EngineCalls['checkLogin'][0],
  signal: AbortSignal,
): Promise<EngineCalls['checkLogin'][1]> {
  try {
    await engine.call('POST', '/auth', { body: { ...credentials, serveraddress: serverOf(registry) }, signal })
    return null
  } catch (error) {
    const { type, why } = failureOf(error, credentials)
    return { type: type === 'denied' || statusOf(error) === 401 ? 'denied' : 'unreachable', why }
  }
}

/**
 * The settings with which this node contacts a registry directly. Undefined if it must go through the engine: for an identity
 * token, a mirror or a proxy.
 */
export async function accessOf(
  engine: Engine,
  registry: string,
  credentials: Credentials | undefined,
  signal: AbortSignal,
): Promise<RegistryAccess | undefined> {
  if (credentials?.username === tokenUser) return undefined
  const setup = await engine.read<EngineSetup>('/info', { signal })
  const isMirrored = registry === dockerHub && Boolean(setup.RegistryConfig?.Mirrors?.length)
  const isProxied = Boolean(setup.HttpProxy || setup.HttpsProxy) && !isLoopbackRegistry(registry)
  if ((isMirrored || isProxied) && !isPodman(await engine.version(signal))) return undefined
  // A name that does not resolve fails again in the request, with its reason.
  return { credentials, signal, isInsecure: await allowsInsecure(setup, registry).catch(() => false) }
}

export async function isInsecure(engine: Engine, registry: string, signal: AbortSignal): Promise<boolean> {
  return await allowsInsecure(await engine.read<EngineSetup>('/info', { signal }), registry)
}

async function allowsInsecure({ RegistryConfig: config }: EngineSetup, registry: string): Promise<boolean> {
  const named = config?.IndexConfigs?.[registry]
  if (named !== undefined) return named.Secure === false
  const familyOf = (address: string) => (isIPv6(address) ? 'ipv6' : 'ipv4')
  const ranges = new BlockList()
  for (const range of config?.InsecureRegistryCIDRs ?? []) {
    const [address = '', bits] = range.split('/')
    ranges.addSubnet(address, Number(bits), familyOf(address))
  }
  const { address } = await lookup(registry.replace(/:\d+$|[[\]]/g, ''))
  return ranges.check(address, familyOf(address))
}

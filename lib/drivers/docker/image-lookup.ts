/** Answers the leader's questions while it resolves a tag. */

import { lookup } from 'node:dns/promises'
import { BlockList, isIPv6 } from 'node:net'
import { parseImage, readImage } from '../../model/image.js'
import type { EngineCalls, RegistryAnswer } from '../engine-store.js'
import type { Engine } from './engine.js'
import { authHeader, failureOf, inspectImage } from './image-requests.js'

export async function findImage(engine: Engine, image: string, signal: AbortSignal): Promise<EngineCalls['findImage'][1]> {
  const { registry, repository } = parseImage(image)
  const found = await inspectImage(engine, image, signal)
  if (found === undefined) return {}
  const digest = (found.RepoDigests ?? [])
    .map(readImage)
    .find((each) => each?.registry === registry && each.repository === repository)?.digest
  return { id: found.Id, ...(digest !== undefined && { digest }) }
}

/** The engine asks with its own certificates, mirrors and proxy, exactly as it would pull. */
export async function askRegistry(
  engine: Engine,
  { image, credentials }: EngineCalls['askRegistry'][0],
  signal: AbortSignal,
): Promise<RegistryAnswer> {
  const headers = authHeader(parseImage(image).registry, credentials)
  try {
    const answer = await engine.read<{ Descriptor: { digest: string } }>(`/distribution/${image}/json`, { headers, signal })
    return { type: 'found', digest: answer.Descriptor.digest }
  } catch (error) {
    const { type, why } = failureOf(error)
    return { type: type === 'missing' || type === 'denied' ? type : 'unreachable', why }
  }
}

interface RegistryConfig {
  readonly IndexConfigs?: Readonly<Record<string, { readonly Secure: boolean }>>
  readonly InsecureRegistryCIDRs?: readonly string[]
}

export async function isInsecure(engine: Engine, registry: string, signal: AbortSignal): Promise<boolean> {
  const { RegistryConfig: config } = await engine.read<{ RegistryConfig?: RegistryConfig }>('/info', { signal })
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

/** Answers the leader's questions while it resolves a tag. */
import { lookup } from 'node:dns/promises'
import { BlockList, isIPv6 } from 'node:net'
import type Dockerode from 'dockerode'
import { parseImage, readImage } from '../../model/image.js'
import type { EngineCalls, RegistryAnswer } from '../engine-store.js'
import { ask, authHeader, failureOf, inspectImage } from './image-requests.js'

export async function findImage(docker: Dockerode, image: string, signal: AbortSignal): Promise<EngineCalls['findImage'][1]> {
  const { registry, repository } = parseImage(image)
  const found = await inspectImage(docker, image, signal)
  if (found === undefined) return {}
  const digest = (found.RepoDigests ?? [])
    .map(readImage)
    .find((each) => each?.registry === registry && each.repository === repository)?.digest
  return { id: found.Id, ...(digest !== undefined && { digest }) }
}

/** The engine asks with its own certificates, mirrors and proxy, exactly as it would pull. */
export async function askRegistry(
  docker: Dockerode,
  { image, credentials }: EngineCalls['askRegistry'][0],
  signal: AbortSignal,
): Promise<RegistryAnswer> {
  const headers = authHeader(parseImage(image).registry, credentials)
  try {
    const answer = await ask<{ Descriptor: { digest: string } }>(docker, `/distribution/${image}/json`, { headers, signal })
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

export async function isInsecure(docker: Dockerode, registry: string, signal: AbortSignal): Promise<boolean> {
  const { RegistryConfig: config } = await ask<{ RegistryConfig?: RegistryConfig }>(docker, '/info', { signal })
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

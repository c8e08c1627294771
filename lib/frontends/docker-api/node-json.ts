/** Converts a skein node to the JSON of `docker node inspect`. Pure. */
import { parseHostPort } from '../../base/host-port.js'
import { defaultImageDriver } from '../../model/nodes/driver-abilities.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { metaOf } from './meta.js'

/** What services can use on every node. */
export const plugins = { Log: ['json-file'], Network: ['overlay'], Volume: ['local'] }

const pluginList = Object.entries(plugins).flatMap(([Type, names]) => names.map((Name) => ({ Type, Name })))
/** Docker shows a node's architecture as `uname` does. */
const unameOf: Readonly<Record<string, string>> = {
  x64: 'x86_64',
  amd64: 'x86_64',
  arm64: 'aarch64',
  ia32: 'i686',
  arm: 'armv7l',
}
const stateOf = { ready: 'ready', degraded: 'unknown', unknown: 'unknown', down: 'down' } as const
const reachabilityOf = { ready: 'reachable', degraded: 'unknown', unknown: 'unknown', down: 'unreachable' } as const

export function dockerNodeOf(node: Node, TLSInfo: object) {
  const { name, labels, role, becoming = role, availability, state, why, leader, address, description } = node
  const generic = Object.entries(description?.generic ?? {}).map(([Kind, Value]) => ({ DiscreteResourceSpec: { Kind, Value } }))
  return {
    ...metaOf(node),
    Spec: { Labels: labels, Role: becoming, Availability: availability },
    Description: {
      // Docker's clients tell nodes apart by this field, and several peers may share a host.
      Hostname: name,
      Platform: platformOf(node),
      Resources: {
        NanoCPUs: description?.resources.cpuNanos ?? 0,
        MemoryBytes: description?.resources.memoryBytes ?? 0,
        ...(generic.length > 0 && { GenericResources: generic }),
      },
      Engine: { EngineVersion: engineVersionOf(node), Plugins: pluginList },
      TLSInfo,
    },
    Status: { State: stateOf[state], ...(why !== '' && why.toLowerCase() !== state && { Message: why }), Addr: hostOf(node) },
    ...(role === 'manager' && {
      ManagerStatus: { ...(leader && { Leader: true }), Reachability: reachabilityOf[state], Addr: address },
    }),
  }
}

export function dockerStateOf({ state }: Pick<Node, 'state'>): string {
  return stateOf[state]
}

export function platformOf({ description }: Pick<Node, 'description'>): { readonly Architecture: string; readonly OS: string } {
  const { arch = '', os = '' } = description ?? {}
  return { Architecture: Object.hasOwn(unameOf, arch) ? String(unameOf[arch]) : arch, OS: os === 'win32' ? 'windows' : os }
}

/** A peer that only dials out has no address. Swarm shows 0.0.0.0 for an unknown one. */
export function hostOf({ address }: Pick<Node, 'address'>): string {
  return parseHostPort(address)?.host ?? '0.0.0.0'
}

/** Empty for a node without an engine. */
function engineVersionOf({ description }: Node): string {
  return /^\w+ ([^\s,]+)/.exec(description?.driverStatus?.[defaultImageDriver]?.runtime ?? '')?.[1] ?? ''
}

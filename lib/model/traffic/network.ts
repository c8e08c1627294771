/** Tasks of services that share a network can discover each other. A service that lists no network uses the default network. */
import type { NamedHead } from '../head.js'
import { checkSchema, flag, invalidSpecError, listOf, object, optional, plainData, text, textMap } from '../validate.js'
import { parseSubnet } from './subnet.js'

/** Networks one service may belong to. */
export const networksMax = 16
/** The most networks in a cluster. Managers keep one gossip scope per network and compare each scope about once a second. */
export const networksOfClusterMax = 1_000

// The same syntax as service names and Swarm's network names, written so that the pattern never backtracks.
const nameForm = /^(?=.{1,63}$)[A-Za-z0-9](?:[-_A-Za-z0-9]*[A-Za-z0-9])?$/
const nameSchema = text(nameForm, '1 to 63 letters, digits, - and _, first and last a letter or digit')

/** The list of networks in a service's spec. @internal */
export const networkNamesSchema = listOf(nameSchema, networksMax, 'networks, each by name')

/** How each node's container engine provides a network. */
export interface EngineNetwork {
  /** Containers cannot reach outside addresses through this network. */
  readonly internal?: boolean
  /**
   * An IPv4 subnet from /8 to /28. Containers get addresses of its lower half. Default: a free /22 of the driver's pools. A routed
   * network needs at least a /26, and gets a /20 of the cluster's pool by default.
   */
  readonly subnet?: string
  /** Options of the engine's bridge driver, such as `com.docker.network.driver.mtu`. */
  readonly driverOptions?: Readonly<Record<string, string>>
  /** The name of a network that the engine already has. skein attaches containers to it, and never creates or removes it. */
  readonly existing?: string
}

const expectedSubnet = 'an IPv4 subnet from /8 to /28, such as 172.30.0.0/24'
const engineSchema = object({
  internal: optional(flag()),
  subnet: optional(text(/^[\d.]{7,15}\/(?:[89]|1\d|2[0-8])$/, expectedSubnet)),
  driverOptions: optional(textMap(/^[-\w.]{1,128}$/, 'an option name', /^[^\0]{0,256}$/, 'text of at most 256 characters')),
  existing: optional(text(/^\w[-\w.]{0,127}$/, 'the name of a network of the engine')),
})
/** The settings are sent with every task assignment, so they must stay small. */
const driverOptionsMax = 16

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkEngineNetwork(value: unknown): EngineNetwork {
  const engine = checkSchema(engineSchema, plainData(value, 'engine'), 'engine') as EngineNetwork
  const { subnet, existing, driverOptions = {} } = engine
  if (subnet !== undefined && parseSubnet(subnet) === undefined)
    throw invalidSpecError('engine.subnet', `expected ${expectedSubnet}`, subnet)
  if (Object.keys(driverOptions).length > driverOptionsMax)
    throw invalidSpecError('engine.driverOptions', `expected at most ${driverOptionsMax} options`, undefined)
  if (existing !== undefined && Object.keys(engine).length > 1)
    throw invalidSpecError('engine.existing', 'an existing network keeps its settings; leave out the other keys', existing)
  return engine
}

/** The replicated record. */
export interface Network extends NamedHead {
  readonly engine?: EngineNetwork
  /** The subnet that all nodes share. Set if, and only if, the network is routed. */
  readonly routedSubnet?: string
  /** Derived from the hosts, or set later. It overrides the engine's option. */
  readonly routedMtu?: number
}

export type RoutedNetwork = Network & { readonly routedSubnet: string }

/** True if the engine drops packets between the network's containers. It reads the option with Go's ParseBool. */
export function separatesContainers(engine: EngineNetwork | undefined): boolean {
  return /^[0f]/i.test(engine?.driverOptions?.['com.docker.network.bridge.enable_icc'] ?? '')
}

/** A stored spec refers to a network by id, so that a later network with the same name never replaces it. */
export interface NetworkRef {
  /** The network's id, which is never reused. */
  readonly id: string
  /** The network's name, as in `task.networks`. */
  readonly name: string
  /** Copied from the network's record into the assignments of containers. Stored specs do not have it. */
  readonly engine?: EngineNetwork
  /** In the assignment of a container on a routed network: the subnet, and the container's address in it. @internal */
  readonly routed?: { readonly subnet: string; readonly address: string }
}

/** The default network is not stored and cannot be removed. It therefore also exists in clusters that predate networks. */
export const defaultNetwork: Network = Object.freeze({
  id: 'default',
  name: 'default',
  labels: Object.freeze({}),
  createdAtMs: 0,
  updatedAtMs: 0,
  version: 0,
})

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkNetworkName(value: unknown, path = 'name'): string {
  return checkSchema(nameSchema, value, path)
}

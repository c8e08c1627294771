/**
 * A routed network has one subnet on all nodes. Each node owns blocks of that subnet, and reaches the other nodes' blocks through
 * WireGuard. So a container's address works on every host. Pure.
 */
import { hashText, mixBits } from '../../base/hash.js'
import { type EngineNetwork, separatesContainers } from '../traffic/network.js'
import { parseSubnet, type Subnet } from '../traffic/subnet.js'
import { invalidSpecError } from '../validate.js'

/** It holds 256 networks, and does not overlap the pools of ordinary networks. */
export const defaultRoutedPool = '10.192.0.0/12'
/** The number of addresses in a subnet from the pool, which is a /20. */
export const routedSubnetSize = 4096
/** A /26 has blocks for three nodes. */
const subnetSizeMin = 64

export const mtuOption = 'com.docker.network.driver.mtu'
export const bridgeNameOption = 'com.docker.network.bridge.name'
/** WireGuard adds up to this many bytes to a packet. */
export const tunnelOverheadBytes = 80
export const defaultMtu = 1500 - tunnelOverheadBytes
export const mtuRange = { min: 576, max: 8920 }

/** An address range that a host already uses. */
export interface UsedRange {
  /** The range in CIDR format. */
  readonly subnet: string
  /** What uses it, such as `the Docker network shop`. */
  readonly user: string
  /** The id of the cluster network, if the range belongs to that network's own bridge. */
  readonly network?: string
}

export function mtuOf({
  routedMtu,
  engine,
}: {
  readonly routedMtu?: number
  readonly engine?: EngineNetwork | undefined
}): number {
  return routedMtu ?? Number(engine?.driverOptions?.[mtuOption] ?? defaultMtu)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkMtu(path: string, mtu: number, given: unknown = mtu): void {
  if (!Number.isInteger(mtu) || mtu < mtuRange.min || mtu > mtuRange.max)
    throw invalidSpecError(path, `expected an MTU from ${mtuRange.min} to ${mtuRange.max}`, given)
}

/** The port inside the tunnels on which nodes probe the size of packets. */
export const probePort = 7472
/** It is reserved (RFC 1112), so no host or network has it. */
export const probeRange = '250.0.0.0/8'

/** A node's address for those probes, within `probeRange`. */
export function probeAddressOf(node: string): string {
  const hash = mixBits(hashText(node))
  return [250, hash >>> 24, (hash >>> 16) & 255, (hash >>> 8) & 255].join('.')
}

/** The name follows from the ids, so firewall rules can refer to a bridge before it exists and after the engine recreates it. */
export function routedBridgeOf(node: string, network: string): string {
  return routedBridgePrefixOf(node) + hexOf(network)
}

/** Firewalls are set up to admit `br-+`. The engine's own names continue with hexadecimal digits, so none has this prefix. */
export function routedBridgePrefixOf(node: string): string {
  return `br-s${hexOf(node).slice(0, 3)}`
}

export function isRoutedBridge(device: string): boolean {
  return /^br-s[\da-f]{11}$/.test(device)
}

/** All WireGuard devices of skein begin with this. */
export const tunnelPrefix = 'skeinwg'

/** Several peers may share a host, so each has its own device. */
export function tunnelDeviceOf(node: string): string {
  return tunnelPrefix + hexOf(node)
}

function hexOf(id: string): string {
  return mixBits(hashText(id)).toString(16).padStart(8, '0')
}

/** Rejects the engine settings that cannot work across nodes. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkRoutedEngine(engine: EngineNetwork = {}): void {
  const { existing, subnet, driverOptions = {} } = engine
  if (existing !== undefined)
    throw invalidSpecError(
      'engine.existing',
      'skein cannot route a network that it did not create; remove one of the two settings',
      existing,
    )
  if (separatesContainers(engine))
    throw invalidSpecError(
      'engine.driverOptions',
      'containers on a routed network connect directly; remove enable_icc=false',
      undefined,
    )
  if (bridgeNameOption in driverOptions)
    throw invalidSpecError(
      'engine.driverOptions',
      `skein names the bridges of a routed network; remove ${bridgeNameOption}`,
      undefined,
    )
  checkMtu('engine.driverOptions', mtuOf({ engine }), driverOptions[mtuOption])
  if (subnet !== undefined) checkRange('engine.subnet', subnet, subnetSizeMin)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkRoutedPool(pool: string): Subnet {
  return checkRange('routedPool', pool, routedSubnetSize)
}

function checkRange(path: string, text: string, sizeMin: number): Subnet {
  const range = parseSubnet(text)
  if (range === undefined || range.size < sizeMin || range.size > 2 ** 24)
    throw invalidSpecError(path, `expected an IPv4 range from /8 to /${32 - Math.log2(sizeMin)} for a routed network`, text)
  if (/^(0|127|169\.254|22[4-9]|2[3-5]\d)\./.test(text))
    throw invalidSpecError(path, 'that range is reserved; choose a private one, such as 172.30.0.0/16', text)
  return range
}

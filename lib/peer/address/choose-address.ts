/**
 * Pure functions that choose where a peer listens and which address it advertises, from the host's interfaces and routes. A
 * route's source is the local address from which packets to a host would be sent. An engine bridge is a Docker bridge, which
 * other hosts cannot reach.
 */
import { isIP } from 'node:net'
import { formatHostPort, parseHostPort } from '../../base/host-port.js'
import { addressToAdvertise, type InterfaceAddress, isWildcardAddress, parseAddress } from '../../overlay/transport/index.js'

/** The address of a peer that listens on a wildcard, as far as the host's interfaces determine it. */
export type AddressChoice =
  | { readonly state: 'found'; readonly address: string }
  /** No interface has an address that others could dial. */
  | { readonly state: 'nowhere' }
  /** The advertised address is gone. The routing table decides which remaining address reaches the hosts in `to`. */
  | { readonly state: 'asks-routes'; readonly to: readonly string[] }

export type AddressChange = { readonly type: 'moved'; readonly address: string } | { readonly type: 'lost' }

/** Link-local addresses, which an interface gives itself when DHCP does not respond. */
const linkLocal = /^(169\.254\.|fe80:)/i
const loopback = /^(127\.|::1$)/

/**
 * Keeps the advertised address while the host has it. Routing picks a replacement, because an arbitrary interface may be a
 * container bridge. The original address wins when it returns, because its replacement may be firewalled.
 * @param original the address advertised at startup, or that of the last run once it has appeared
 * @param advertised the address advertised last
 * @param bound where the peer listens: a wildcard and its port
 * @param others addresses of the peers that must reach this peer
 */
export function findAddress(
  original: string,
  advertised: string,
  bound: string,
  interfaces: readonly InterfaceAddress[],
  others: readonly string[],
): AddressChoice {
  const outside = interfaces.filter(({ internal, address }) => !internal && !linkLocal.test(address))
  const here = [original, advertised].find((each) => outside.some(({ address }) => address === parseAddress(each).host))
  if (here !== undefined) return { state: 'found', address: here }
  const to = hostsOf(others)
  if (to.length > 0 && outside.length > 0) return { state: 'asks-routes', to }
  if (outside.every(({ isEngineBridge }) => isEngineBridge))
    return loopback.test(parseAddress(advertised).host) ? { state: 'found', address: advertised } : { state: 'nowhere' }
  return { state: 'found', address: addressToAdvertise(bound, undefined, outside) }
}

/**
 * Replaces `address` if it is the source of no route to a manager, and another address has a non-default route to one. The
 * default route does not count, because it matches any destination, even that of a manager which advertises a wrong address.
 * @param sources The source addresses of the routes to the managers.
 * @param defaults The source addresses of the default routes.
 */
export function preferRoutedAddress(
  address: string,
  sources: readonly (string | undefined)[],
  defaults: readonly (string | undefined)[],
  interfaces: readonly InterfaceAddress[],
): string {
  if (sources.includes(parseAddress(address).host)) return address
  const direct = sources.filter((each) => !defaults.includes(each))
  const choice = chooseByRoute(
    direct,
    address,
    interfaces.filter(({ isEngineBridge }) => !isEngineBridge),
  )
  return choice.state === 'found' ? choice.address : address
}

/** Documentation addresses (RFC 5737, RFC 3849). Looking them up finds the default route. */
export const defaultRouteTargets = ['192.0.2.1', '2001:db8::1']

/** Whether the host has several IPv4 addresses that others might dial, as a container on two networks does. */
export function hasSeveralNetworks(interfaces: readonly InterfaceAddress[]): boolean {
  const outside = interfaces.filter((each) => !each.internal && !each.isEngineBridge && !linkLocal.test(each.address))
  return outside.filter(({ family }) => family === 'IPv4').length > 1
}

export function hasAddress(interfaces: readonly InterfaceAddress[], hostPort: string): boolean {
  return interfaces.some(({ address }) => address === parseHostPort(hostPort)?.host)
}

/** The IP addresses in a list of `host:port`, without host names and loopback. */
export function hostsOf(others: readonly string[]): readonly string[] {
  return others.map((each) => parseHostPort(each)?.host ?? '').filter((each) => isIP(each) !== 0 && !loopback.test(each))
}

/**
 * Where a bootstrapping manager without `listen` listens: at the address of this host that the join string names. Undefined
 * unless the string also names another host. Managers on one host can use loopback, and one of them may need the named port.
 * @param named The join string's addresses, resolved.
 */
export function namedAddress(named: readonly string[], interfaces: readonly InterfaceAddress[]): string | undefined {
  const outside = named.filter((each) => hostsOf([each]).length > 0)
  const own = outside.filter((each) => interfaces.some(({ address }) => address === parseAddress(each).host))
  return own.length === 1 && outside.length > 1 ? own[0] : undefined
}

/** `[::]` in place of a `listen` of 0.0.0.0, if others can reach this host only by IPv6. That socket takes both families. */
export function widenedListen(
  { listen, advertise, last }: Readonly<Record<'listen' | 'advertise' | 'last', string | undefined>>,
  hostAddresses: () => readonly InterfaceAddress[],
): string | undefined {
  if (!listen?.startsWith('0.0.0.0:')) return undefined
  const interfaces = hostAddresses()
  const outside = interfaces.filter((each) => !each.internal && !each.isEngineBridge && !linkLocal.test(each.address))
  const known = advertise ?? last ?? ''
  // After a boot, the IPv4 address that the others know may arrive later than an IPv6 address.
  const isKnownByIPv4 = hostsOf([known]).some((host) => isIP(host) === 4) && !isOnBridge(known, interfaces)
  const hasIPv4 = isKnownByIPv4 || outside.some(({ family }) => family === 'IPv4')
  const hasIPv6 = outside.some(({ family }) => family === 'IPv6')
  const isNeeded = hasIPv6 ? !hasIPv4 || advertise?.startsWith('[') : !hasIPv4 && known.startsWith('[')
  return isNeeded ? listen.replace('0.0.0.0', '[::]') : undefined
}

export function isOnBridge(hostPort: string, interfaces: readonly InterfaceAddress[]): boolean {
  return interfaces.some(({ address, isEngineBridge }) => isEngineBridge && address === parseHostPort(hostPort)?.host)
}

/** Where programs on this host reach a peer. A router need not forward the advertised address from inside. */
export function localAddress(bound: string): string {
  return isWildcardAddress(bound) ? `127.0.0.1:${parseAddress(bound).port}` : bound
}

/** The interfaces that accept connections for `bound`. A socket bound to 0.0.0.0 receives no IPv6. */
export function listeningInterfaces(bound: string, interfaces: readonly InterfaceAddress[]): readonly InterfaceAddress[] {
  return parseAddress(bound).host === '0.0.0.0' ? interfaces.filter(({ family }) => family === 'IPv4') : interfaces
}

/** Picks the first route source that is an external address of this host, unless it is link-local. */
export function chooseByRoute(
  sources: readonly (string | undefined)[],
  bound: string,
  interfaces: readonly InterfaceAddress[],
): AddressChoice {
  const source = sources.find((each) => interfaces.some(({ address, internal }) => address === each && !internal))
  if (source === undefined || linkLocal.test(source)) return { state: 'nowhere' }
  return { state: 'found', address: formatHostPort({ host: source, port: parseAddress(bound).port }) }
}

/** Minimum time between address changes. Each change costs a Raft write and an update to every member. */
const changeIntervalMinMs = 30_000

/** Debounces address changes: a new address must be seen twice in a row, and `changeIntervalMinMs` must have passed. */
export class AddressDebouncer {
  /** The address advertised last. */
  #advertised: string
  /** The address seen at the previous check; '' if there was none. */
  #seen: string | undefined
  #isLost = false
  #movedMs = Number.NEGATIVE_INFINITY

  constructor(advertised: string) {
    this.#advertised = advertised
  }

  get advertised(): string {
    return this.#advertised
  }

  /** @param address undefined if the host has no usable address */
  check(nowMs: number, address: string | undefined): AddressChange | undefined {
    const next = address ?? ''
    const isSeenAgain = this.#seen === next
    this.#seen = next
    if (next === this.#advertised) this.#isLost = false
    if (next === this.#advertised || !isSeenAgain) return undefined
    if (next === '') {
      if (this.#isLost) return undefined
      this.#isLost = true
      return { type: 'lost' }
    }
    if (nowMs - this.#movedMs < changeIntervalMinMs) return undefined
    this.#advertised = next
    this.#movedMs = nowMs
    this.#isLost = false
    return { type: 'moved', address: next }
  }
}

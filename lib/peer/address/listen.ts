/**
 * Opens a starting peer's listening port with its link pool (its connections to other peers), and determines the address that it
 * advertises.
 */
import { messageOf, SkeinError } from '../../base/errors.js'
import { formatHostPort, parseHostPort } from '../../base/host-port.js'
import type { Logger } from '../../base/logger.js'
import type { NodeRole } from '../../model/nodes/node.js'
import {
  addressToAdvertise,
  type InterfaceAddress,
  isWildcardAddress,
  type LinkHost,
  type LinkOptions,
  LinkPool,
  parseAddress,
  parseListen,
} from '../../overlay/transport/index.js'
import { trustCall } from '../keys/trust-follower.js'
import { chooseByRoute, defaultRouteTargets, hostsOf, listeningInterfaces } from './choose-address.js'

export interface ListenOptions {
  /** The `listen` option; undefined if it was not given. */
  readonly listen: string | undefined
  readonly advertise: string | undefined
  /**
   * This peer's address in its previous run, or in the join string when it bootstraps a cluster. Undefined or '' if it has none.
   */
  readonly last: string | undefined
  /** Where to listen without `listen` and `last`. Default: a free port of 127.0.0.1. */
  readonly fallback?: string | undefined
  readonly logger: Logger
}

/** The `listen` value of a peer that only makes outgoing connections. */
export const listenNone = 'none'

/**
 * Opens a link pool that accepts connections at `listen`.
 * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION (a manager that listens nowhere)
 */
export async function openPool(listen: string, role: NodeRole, host: LinkHost, inputOptions: LinkOptions): Promise<LinkPool> {
  // The stream of trust updates (root CAs and removed nodes) never ends, so it must not keep an idle link open.
  const options = { lastingCalls: new Set([trustCall]), ...inputOptions }
  if (listen !== listenNone)
    return await LinkPool.listen(host, { ...options, listen }).catch((error: Error) => {
      // `[::]` means both families, which on a kernel without IPv6 leaves IPv4.
      if (!listen.startsWith('[::]:') || (error.cause as NodeJS.ErrnoException | undefined)?.code !== 'EAFNOSUPPORT') throw error
      return LinkPool.listen(host, { ...options, listen: listen.replace('[::]', '0.0.0.0') })
    })
  if (role === 'worker') return LinkPool.client(host, options)
  const message = `listen: a manager must accept connections; give it an address to listen on, or join with a worker's token`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'listen', got: listen })
}

/** What a peer knows of its host's location in the network. */
export interface NetworkLocation {
  readonly interfaces: readonly InterfaceAddress[]
  /** The local source address for packets to `host`; undefined if there is no route. */
  sourceTo(host: string): Promise<string | undefined>
  /** `host:port` of the peers that this peer will talk to. */
  readonly others: readonly string[]
  /** This peer's address in its previous run. It wins if it still reaches one of the others. */
  readonly last?: string | undefined
}

/**
 * The address at which others reach this peer; '' if it only dials out. Among several addresses, picks the one that routes to the
 * other peers, because the first interface may be a container bridge.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export async function advertisedAddress(
  { address: bound }: Pick<LinkPool, 'address'>,
  advertise: string | undefined,
  { interfaces: all, sourceTo, others, last = '' }: NetworkLocation,
): Promise<string> {
  if (bound === '') return ''
  const interfaces = listeningInterfaces(bound, all)
  const first = addressToAdvertise(bound, advertise, interfaces)
  if (advertise !== undefined || !isWildcardAddress(bound)) return first
  const sources = await Promise.all(hostsOf(others).map(sourceTo))
  const retained = sources.filter((each) => each === parseHostPort(last)?.host)
  const choice = chooseByRoute(
    [...retained, ...sources, ...(await Promise.all(defaultRouteTargets.map(sourceTo)))],
    bound,
    interfaces,
  )
  return choice.state === 'found' ? choice.address : first
}

/**
 * A free port on the one address of this host that routes to the other peers. Undefined if they are all on loopback.
 * @param others Empty while no name of the join string resolves. Such names are taken to be behind the default route.
 */
export async function routedListen({ interfaces, sourceTo, others }: NetworkLocation): Promise<string | undefined> {
  const sources = await Promise.all((others.length === 0 ? defaultRouteTargets : hostsOf(others)).map(sourceTo))
  const choice = chooseByRoute(sources, '0.0.0.0:1', interfaces)
  return choice.state === 'found' ? formatHostPort({ host: parseAddress(choice.address).host, port: 0 }) : undefined
}

/** Listens on the configured address. Without a fixed port, a restarted peer tries its previous port so that others find it. */
export async function listenOnLastPort(
  open: (listen: string) => Promise<LinkPool>,
  { listen, advertise, last, fallback = '127.0.0.1:0', logger }: ListenOptions,
): Promise<LinkPool> {
  const free = listen === undefined || listen.endsWith(':0')
  if (last === undefined || last === '' || !free || advertise !== undefined) return await open(listen ?? fallback)
  // If a host is configured, reuse only the port: the previous host may have been derived from a wildcard.
  const { host, port } = parseAddress(last)
  const address = formatHostPort({ host: listen === undefined ? host : parseListen(listen).host, port })
  try {
    return await open(address)
  } catch (error) {
    logger.warn({ address, error: messageOf(error) }, 'the last address is taken; listening on another')
    return await open(listen ?? fallback)
  }
}

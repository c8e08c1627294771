import { messageOf, SkeinError } from '../../base/errors.js'
import { formatHostPort } from '../../base/host-port.js'
import type { Logger } from '../../base/logger.js'
import type { NodeRole } from '../../model/node.js'
import {
  addressToAdvertise,
  type InterfaceAddress,
  isAnywhere,
  type LinkHost,
  type LinkOptions,
  LinkPool,
  parseAddress,
  parseListen,
} from '../../overlay/transport/index.js'
import { trustCall } from '../keys/trust-follower.js'
import { findingByRoute, heardAt, hostsOf } from './choose-address.js'

export interface ListenWishes {
  /** As the options say; undefined: anywhere. */
  readonly listen: string | undefined
  readonly advertise: string | undefined
  /** Where this peer listened before; undefined, or '': nowhere. */
  readonly last: string | undefined
  readonly logger: Logger
}

/** Where a peer listens that only dials out. */
export const nowhere = 'none'

/** Links taken at `listen`, and dialled. @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION (a manager that listens nowhere) */
export async function openPool(listen: string, role: NodeRole, host: LinkHost, given: LinkOptions): Promise<LinkPool> {
  const options = { lastingCalls: new Set([trustCall]), ...given }
  if (listen !== nowhere) return await LinkPool.listen(host, { ...options, listen })
  if (role === 'worker') return LinkPool.client(host, options)
  const words = `listen: the others dial a manager; give it an address to listen on, or join with a worker's token`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option: 'listen', got: listen })
}

/** What a peer knows of its machine's place in the network. */
export interface Surroundings {
  readonly interfaces: readonly InterfaceAddress[]
  /** The address of this machine from which packets to that host would go; undefined: there is no way to it. */
  sourceTo(host: string): Promise<string | undefined>
  /** `host:port` of peers it is to work with. */
  readonly others: readonly string[]
}

/** Nobody's (RFC 5737, RFC 3849): the way to them is the way to everywhere. */
const anywhere = ['192.0.2.1', '2001:db8::1']

/**
 * Where others reach this peer; '' when it only dials out. Of a machine with several addresses it is the one from which it reaches them:
 * the first may be a bridge to its own containers.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export async function advertisedAddress(
  { address: bound }: Pick<LinkPool, 'address'>,
  advertise: string | undefined,
  { interfaces: all, sourceTo, others }: Surroundings,
): Promise<string> {
  if (bound === '') return ''
  const interfaces = heardAt(bound, all)
  const first = addressToAdvertise(bound, advertise, interfaces)
  if (advertise !== undefined || !isAnywhere(bound)) return first
  const finding = findingByRoute(await Promise.all([...hostsOf(others), ...anywhere].map(sourceTo)), bound, interfaces)
  return finding.state === 'found' ? finding.address : first
}

/** Listens on the wished address; a peer that comes back without one tries its last, so that others find it again. */
export async function listenAgain(
  open: (listen: string) => Promise<LinkPool>,
  { listen, advertise, last, logger }: ListenWishes,
): Promise<LinkPool> {
  const free = listen === undefined || listen.endsWith(':0')
  if (last === undefined || last === '' || !free || advertise !== undefined) return await open(listen ?? '127.0.0.1:0')
  // Of the last address only the port where a host is wished: behind a wildcard stands one that was found.
  const { host, port } = parseAddress(last)
  const address = formatHostPort({ host: listen === undefined ? host : parseListen(listen).host, port })
  try {
    return await open(address)
  } catch (error) {
    logger.warn({ address, error: messageOf(error) }, 'the last address is taken; listening on another')
    return await open(listen ?? '127.0.0.1:0')
  }
}

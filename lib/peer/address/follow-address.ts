/** Advertises the new address when the host's address changes while the peer runs (DHCP, another network). */

import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import { formatHostPort } from '../../base/host-port.js'
import type { Logger } from '../../base/logger.js'
import { type InterfaceAddress, isWildcardAddress, parseAddress } from '../../overlay/transport/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import {
  AddressDebouncer,
  chooseByRoute,
  defaultRouteTargets,
  findAddress,
  hasAddress,
  hostsOf,
  listeningInterfaces,
  preferRoutedAddress,
} from './choose-address.js'

export interface AddressDeps {
  readonly node: string
  /** Where the peer listens; '' when it only dials out. */
  readonly bound: string
  /** The `advertise` option. If it is set, the operator is responsible for keeping it correct. */
  readonly advertise: string | undefined
  /** The address advertised at startup. */
  readonly advertised: string
  /** The address of the previous run, if the host did not have it at startup. A VPN may come up after the peer. */
  readonly awaited?: string | undefined
  readonly clock: Clock
  readonly logger: Logger
  /** Aborts when the peer stops. */
  readonly signal: AbortSignal
  interfaces(): readonly InterfaceAddress[]
  /** The local source address for packets to `host`; undefined if there is no route. */
  sourceTo(host: string): Promise<string | undefined>
  managers(): readonly ManagerAddress[]
  /** Announces the new address to the cluster. */
  moved(address: string): Promise<void>
}

/** Polling interval. One check costs about 0.1 ms. */
const checkIntervalMs = 2_000
/** Maximum number of managers whose routes are looked up. */
const routesMax = 8

/**
 * Polls until `signal` aborts. Does nothing if the peer's address is fixed. A change counts only when two polls in a row see it,
 * and the address changes at most once in 30 s.
 */
export function followAddress(deps: AddressDeps): void {
  const { bound, advertise, advertised, clock, logger, signal } = deps
  if (bound === '' || advertise !== undefined || !isWildcardAddress(bound) || signal.aborted) return
  const debouncer = new AddressDebouncer(advertised)
  let isChecking = false
  const check = async (): Promise<void> => {
    const address = await findNow(deps, debouncer.advertised)
    if (signal.aborted) return
    const before = debouncer.advertised
    const decision = debouncer.check(clock.now(), address)
    if (decision?.type === 'lost')
      logger.warn({ address: before }, 'this machine has lost the address that others know, and has no other yet')
    if (decision?.type !== 'moved') return
    logger.info({ before, now: decision.address }, 'this machine has another address; announcing it to the cluster')
    await deps.moved(decision.address)
  }
  const cancel = clock.every(checkIntervalMs, () => {
    if (isChecking) return
    isChecking = true
    check()
      .catch((error: unknown) => logger.warn({ error: messageOf(error) }, 'the new address could not be saved'))
      .finally(() => {
        isChecking = false
      })
  })
  signal.addEventListener('abort', cancel, { once: true })
}

/**
 * The address that this peer should advertise now; undefined if the host has no usable one. The original address is preferred,
 * and then the current one, while the host has them.
 */
async function findNow(
  { node, bound, advertised: first, awaited, interfaces, managers, sourceTo }: AddressDeps,
  advertised: string,
): Promise<string | undefined> {
  const addresses = listeningInterfaces(bound, interfaces())
  const others = managers().flatMap((each) => (each.node === node ? [] : [each.address]))
  const isBack = awaited !== undefined && hasAddress(addresses, awaited)
  const original = isBack ? formatHostPort({ host: parseAddress(awaited).host, port: parseAddress(bound).port }) : first
  const choice = findAddress(original, advertised, bound, addresses, others)
  const sourcesTo = (hosts: readonly string[]) => Promise.all(hosts.slice(0, routesMax).map(sourceTo))
  if (choice.state === 'nowhere') return undefined
  // The host has neither of those addresses, so use the one from which it routes to the managers.
  if (choice.state === 'asks-routes') {
    const routed = chooseByRoute(await sourcesTo(choice.to), bound, addresses)
    return routed.state === 'found' ? routed.address : undefined
  }
  const hosts = hostsOf(others)
  const hasChoice = addresses.filter(({ internal, isEngineBridge }) => !internal && !isEngineBridge).length > 1
  if (!hasChoice || hosts[0] === undefined) return choice.address
  // With several addresses, the chosen one may be the source of no route to a manager. An address with a non-default route to one
  // then replaces it. Usually the first look-up rules that out.
  if ((await sourceTo(hosts[0])) === parseAddress(choice.address).host) return choice.address
  return preferRoutedAddress(choice.address, await sourcesTo(hosts), await sourcesTo(defaultRouteTargets), addresses)
}

/**
 * When several managers bootstrap a cluster together, each waits for a DNS name in its join string (`skein://TOKEN@host:port`) to
 * resolve before it chooses its advertised address. The result shows which of its networks it shares with the others.
 */
import type { Clock } from '../../base/clock.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { SeedResolver } from '../../control/client/connection/seeds.js'
import { type InterfaceAddress, isWildcardAddress } from '../../overlay/transport/index.js'
import { hasSeveralNetworks } from './choose-address.js'

export interface AwaitNamesDeps {
  /** Resolves the hosts of the join string to addresses. */
  readonly seeds: SeedResolver
  /** Where the peer listens; '' if it only makes outgoing connections. */
  readonly bound: string
  readonly advertise: string | undefined
  /** The number of managers that bootstrap the cluster together. */
  readonly expect: number | undefined
  readonly interfaces: readonly InterfaceAddress[]
  readonly clock: Clock
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** The wait is bounded, because the others may still reach a manager whose names never resolve. */
const waitMs = 30_000
const retryMs = 250

/**
 * A container often starts before `tasks.NAME` lists it, and its default route may be a bridge that ends at its host. A peer that
 * joins corrects such an address later (`follow-address`), but bootstrapping managers with wrong addresses never elect a leader.
 */
export async function awaitNames(deps: AwaitNamesDeps): Promise<void> {
  const { seeds, bound, advertise, expect = 1, interfaces, clock, logger, signal } = deps
  const hasChoice = bound !== '' && advertise === undefined && isWildcardAddress(bound) && hasSeveralNetworks(interfaces)
  if (expect === 1 || !hasChoice) return
  const endMs = clock.now() + waitMs
  while (!signal.aborted && (await seeds.list()).length === 0) {
    if (clock.now() >= endMs) {
      const message = 'no name of the join string resolves, so this peer advertises the address of its default route'
      logger.warn({ names: seeds.unknown }, `${message}; if the other peers are on another network, set advertise`)
      return
    }
    await pause(clock, retryMs, signal)
  }
}

/** The timeouts and limits of links, the authenticated connections between peers. */
import type { BackoffOptions } from '../../base/backoff.js'
import type { Clock } from '../../base/clock.js'
import type { Random } from '../../base/random.js'
import { minimumLevel, releaseLevel } from '../../base/version.js'
import type { VersionRange } from './handshake.js'
import type { Transport } from './transport.js'
import { WsTransport } from './ws-transport.js'

export interface LinkOptions {
  readonly clock: Clock
  readonly random: Random
  /** Default: WebSocket. */
  readonly transport?: Transport
  /** Milliseconds from a connection to a finished handshake. Default 5,000. */
  readonly handshakeTimeoutMs?: number
  /** Concurrent incoming handshakes. Further connections are dropped. Default 256. */
  readonly handshakesMax?: number
  /**
   * Concurrent links of newcomers, which are joining and have no certificate yet. Beyond this limit the oldest is closed. Default
   * 256.
   */
  readonly newcomersMax?: number
  /** Links that may be up at once; the next worker or app is refused with ERR_SKEIN_BUSY. Default 16,384. */
  readonly linksMax?: number
  /** Milliseconds between keep-alive checks: at most a quarter of `silentAfterMs`. Default 2,000. */
  readonly keepAliveMs?: number
  /** Milliseconds of silence before a link is dropped. After half this time each check sends a ping. Default 8,000. */
  readonly silentAfterMs?: number
  /** Milliseconds without a call after which a link that we dialled and need no more is closed. Default 30,000. */
  readonly unusedMs?: number
  /** Long-lived methods that do not count as use of a link. */
  readonly lastingCalls?: ReadonlySet<string>
  /** The backoff before reconnecting to a peer to which a link must be kept. Default 50 to 3,000 ms. */
  readonly redial?: BackoffOptions
  /**
   * This worker was started under a name other than its node's, so it gives its node id up to a process that has that name.
   * Default false.
   */
  readonly isRenamed?: boolean
  /** True for a loopback address that a peer on another host advertises. It is never dialled. Default: none is. */
  readonly isForeign?: (address: string) => boolean
  /** Wire versions this end speaks. Only tests set it. */
  readonly versions?: VersionRange
}

export type ResolvedLinkOptions = Readonly<Required<LinkOptions>>

/** The wire versions of this release. */
export const wireVersions: VersionRange = { min: minimumLevel, max: releaseLevel }

export function resolveLinkOptions(options: LinkOptions): ResolvedLinkOptions {
  const { clock } = options
  return Object.freeze({
    transport: new WsTransport({ clock }),
    handshakeTimeoutMs: 5000,
    handshakesMax: 256,
    newcomersMax: 256,
    linksMax: 16_384,
    keepAliveMs: 2000,
    silentAfterMs: 8000,
    unusedMs: 30_000,
    lastingCalls: new Set<string>(),
    redial: { firstMs: 50, maxMs: 3000 },
    isRenamed: false,
    isForeign: () => false,
    versions: wireVersions,
    ...options,
  })
}

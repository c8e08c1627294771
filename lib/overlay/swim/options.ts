/**
 * Tuning options of the SWIM failure detector. A member that fails a probe is suspected, and declared dead unless it refutes that
 * in time. A rumour is a membership update that spreads by gossip. Packets use one of two lanes: UDP datagrams, or links (TCP
 * connections).
 */
import { SkeinError } from '../../base/errors.js'

/** All durations are in milliseconds, on the member's own monotonic clock. */
export interface SwimOptions {
  /**
   * One member is probed per interval. Must be at least twice `pingTimeoutMaxMs`, because the second half is for indirect probes.
   * Default 1,000.
   */
  readonly probeIntervalMs?: number
  /** A ping waits clamp(3 × p99 of round trips, min, max) before others are asked to try. Default 100. */
  readonly pingTimeoutMinMs?: number
  /** See `pingTimeoutMinMs`. Default 500. */
  readonly pingTimeoutMaxMs?: number
  /** Members asked to probe indirectly when a ping fails. Default 3. */
  readonly relays?: number
  /** α: a suspicion with enough confirmations lasts α · max(1, log10 N) · probeIntervalMs. Default 2. */
  readonly suspicionAlpha?: number
  /** β: a suspicion nobody confirms lasts β times as long. Default 6. */
  readonly suspicionBeta?: number
  /** K: independent confirmations after which a suspicion is at its shortest. Default 3. */
  readonly confirmations?: number
  /**
   * How many of the members before a member, on the ring sorted by id, hold a link to it and probe it at once when it is
   * suspected. Default 5.
   */
  readonly observers?: number
  /** Rumours go to `gossipFanout` members each interval, while there are any. Default 200. */
  readonly gossipIntervalMs?: number
  /** Default 3. */
  readonly gossipFanout?: number
  /** A rumour is sent at least this many times, because in small groups the logarithmic formula gives too few. Default 6. */
  readonly transmissionsMin?: number
  /** Largest packet on the datagram lane; 1,200 passes every IPv6 path. Default 1,200. */
  readonly packetBytesMax?: number
  /** How long a paused process whose host accepts connections counts as degraded rather than dead. Default 30,000. */
  readonly pauseToleranceMs?: number
  /** How long two refusals wait for a sign of life before they are trusted. Default 100. */
  readonly refusedWindowMs?: number
  /** How long dead and left members are remembered, so that a late rumour cannot bring them back. Default 24 hours. */
  readonly tombstoneMs?: number
  /** With `stream`, all packets use links instead of datagrams and only neighbours are probed. Default `both`. */
  readonly lanes?: SupportedLanes
}

/** How a member can be reached: by UDP and TCP (`both`), or by TCP only (`stream`). */
export type SupportedLanes = 'both' | 'stream'

export type ResolvedSwimOptions = Required<SwimOptions>

const lanDefaults: ResolvedSwimOptions = {
  probeIntervalMs: 1000,
  pingTimeoutMinMs: 100,
  pingTimeoutMaxMs: 500,
  relays: 3,
  suspicionAlpha: 2,
  suspicionBeta: 6,
  confirmations: 3,
  observers: 5,
  gossipIntervalMs: 200,
  gossipFanout: 3,
  transmissionsMin: 6,
  packetBytesMax: 1200,
  pauseToleranceMs: 30_000,
  refusedWindowMs: 100,
  tombstoneMs: 86_400_000,
  lanes: 'both',
}

/**
 * Fills in the defaults, which suit a LAN, and validates the options.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function resolveSwimOptions(inputOptions: SwimOptions = {}): ResolvedSwimOptions {
  const options = { ...lanDefaults, ...inputOptions }
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(lanDefaults, name)) throw invalid(name, 'is not an option', value)
    if (name === 'lanes') continue
    const least = name === 'relays' || name === 'refusedWindowMs' ? 0 : 1
    if (typeof value !== 'number' || !Number.isFinite(value) || value < least)
      throw invalid(name, `must be a number from ${least}`, value)
  }
  if (options.lanes !== 'both' && options.lanes !== 'stream') throw invalid('lanes', "must be 'both' or 'stream'", options.lanes)
  if (options.pingTimeoutMinMs > options.pingTimeoutMaxMs)
    throw invalid('pingTimeoutMinMs', 'must not be above pingTimeoutMaxMs', options.pingTimeoutMinMs)
  if (options.probeIntervalMs < 2 * options.pingTimeoutMaxMs)
    throw invalid('probeIntervalMs', 'must be at least twice pingTimeoutMaxMs', options.probeIntervalMs)
  if (options.packetBytesMax < 1100 || options.packetBytesMax > 65_000)
    throw invalid('packetBytesMax', 'must be from 1,100 (a digest fits) to 65,000 (a datagram)', options.packetBytesMax)
  return Object.freeze(options)
}

function invalid(name: string, message: string, got: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `swim.${name}: ${message}, got ${String(got)}`, {
    option: `swim.${name}`,
    got,
  })
}

/** The shortest and the longest a suspicion may last in a group of `members`. @see Lifeguard (arXiv 1707.00788) §IV-B; SWIM §4.2 */
export function suspicionBounds(
  members: number,
  { suspicionAlpha, suspicionBeta, probeIntervalMs }: ResolvedSwimOptions,
): { readonly minMs: number; readonly maxMs: number } {
  // In a group of two no member can confirm a suspicion, so the timeout doubles.
  const scale = members <= 2 ? 2 : Math.max(1, Math.log10(members))
  const minMs = suspicionAlpha * scale * probeIntervalMs
  return { minMs, maxMs: minMs * suspicionBeta }
}

/**
 * How many times a member sends a rumour before it drops it.
 * @see SWIM §4.1: after λ·log N rounds, the expected number of members that have missed it is N^-(2λ-2)
 */
export function transmissionsOf(members: number, { transmissionsMin }: ResolvedSwimOptions): number {
  return Math.max(transmissionsMin, 4 * Math.ceil(Math.log10(members + 1)))
}

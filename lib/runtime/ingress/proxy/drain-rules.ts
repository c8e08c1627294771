/**
 * The rules of connection draining: which open connections a stopping task or peer waits for. If new clients are refused during
 * the drain (an outage), it is cut short for idle and never-ending connections, unless the service sets its own drain time. Pure.
 */
import { defaultDrainMs } from '../../../model/traffic/port.js'
import type { TrafficKind } from '../destination.js'

export interface ConnectionDrain {
  /** The service's own drain time. */
  readonly drainMs: number | undefined
  /** New clients are turned away while this drain lasts: no other task can serve, or the peer's ports are closed. */
  readonly isOutage: boolean
  readonly elapsedMs: number
}

export interface ConnectionActivity {
  /** The time since a byte passed in either direction. */
  readonly silentMs: number
  /**
   * The time since the direction of traffic changed for the second-last time. It stays small while queries and responses
   * alternate, and keeps growing during a one-way transfer.
   */
  readonly exchangeMs: number
}

/** A shorter time would take a pause between two queries for idleness. A longer time adds to the outage. */
const silenceMs = 2_000
/**
 * A busy connection pool or a subscription never becomes idle and never ends. This time lets transactions finish, and adds to the
 * outage.
 */
const conversationGraceMs = 3_000
/** Lets a stream that is nearly complete finish. The time adds to the outage. */
const streamGraceMs = 1_000

/**
 * Whether the drain goes on because of this connection.
 * @param carries `http` is a request. `session` is TCP from a task or app that called the service by name: mostly a pool or a
 * subscription, which reconnects. `tcp` is any other connection.
 */
export function waitsFor(
  { drainMs, isOutage, elapsedMs }: ConnectionDrain,
  carries: TrafficKind,
  { silentMs, exchangeMs }: ConnectionActivity,
): boolean {
  if (drainMs !== undefined) return elapsedMs < drainMs
  if (elapsedMs >= defaultDrainMs) return false
  if (!isOutage || carries === 'http') return true
  const isTransfer = carries === 'tcp' && exchangeMs > conversationGraceMs
  return silentMs < silenceMs && (isTransfer || elapsedMs < conversationGraceMs)
}

/** Whether upgraded connections and event streams are closed now. They never end by themselves, and their clients reconnect. */
export function closesStreams({ drainMs, isOutage, elapsedMs }: ConnectionDrain): boolean {
  return drainMs === undefined && isOutage && elapsedMs >= streamGraceMs
}

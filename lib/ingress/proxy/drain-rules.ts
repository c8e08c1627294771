/** Which connections a stopping task or peer waits for. Pure. */
import { defaultDrainMs } from '../../model/port.js'

/** What a connection carries. With `http`, the node that took the request closes the connection when it is no longer needed. */
export type Carries = 'tcp' | 'http'

export interface Drain {
  /** The service's own drain time. */
  readonly drainMs: number | undefined
  /** New clients are turned away while this drain lasts: no other task can serve, or the peer's ports are closed. */
  readonly isOutage: boolean
  readonly elapsedMs: number
}

/** A shorter time would take a pause between two queries for idleness. A longer time adds to the outage. */
const silenceMs = 2_000
/** Lets a stream that is nearly complete finish. The time adds to the outage. */
const streamGraceMs = 1_000

/** Whether the drain goes on because of this connection. */
export function waitsFor({ drainMs, isOutage, elapsedMs }: Drain, carries: Carries, silentMs: number): boolean {
  if (drainMs !== undefined) return elapsedMs < drainMs
  return elapsedMs < defaultDrainMs && !(isOutage && carries === 'tcp' && silentMs >= silenceMs)
}

/** Whether upgraded connections and event streams are closed now. They never end by themselves, and their clients reconnect. */
export function closesStreams({ drainMs, isOutage, elapsedMs }: Drain): boolean {
  return drainMs === undefined && isOutage && elapsedMs >= streamGraceMs
}

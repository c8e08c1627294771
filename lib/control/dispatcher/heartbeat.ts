/** Heartbeat intervals and the timeouts derived from them. Pure. */
import type { Random } from '../../base/random.js'
import type { ClusterSettings } from '../../model/cluster.js'
import type { Evidence } from '../../overlay/transport/transport.js'

export type HeartbeatSettings = Pick<ClusterSettings, 'heartbeatMs' | 'graceFactor' | 'pauseToleranceMs'>

/** A process that appears dead has this long to reconnect, or one heartbeat interval if that is shorter. */
const processDeathMs = 1_000

/** Milliseconds until the next heartbeat, uniform in [0.75, 1) × heartbeatMs. The jitter keeps workers from synchronising. */
export function beatPeriodMs({ heartbeatMs }: Pick<HeartbeatSettings, 'heartbeatMs'>, random: Random): number {
  return Math.round(heartbeatMs * (0.75 + random() / 4))
}

/** The grace period. A worker that is silent for longer is degraded. */
export function graceMs({ heartbeatMs, graceFactor }: HeartbeatSettings): number {
  return heartbeatMs * graceFactor
}

/**
 * The minimum silence, on all channels, before a node that membership reports as failed is down. After a partition slightly
 * longer than the grace period, a node needs time to notice, reconnect (`overlay/transport/stuck-links`) and resend lost packets.
 */
export function lostAfterMs(settings: HeartbeatSettings): number {
  return 2.5 * graceMs(settings)
}

/**
 * How long after its connection (link) ended a node's process counts as dead, provided that a dial confirms it. `evidence` says
 * how the connection ended. Undefined if that kind of failure proves nothing.
 */
export function provenDeadMs(evidence: Evidence, { heartbeatMs }: Pick<HeartbeatSettings, 'heartbeatMs'>): number | undefined {
  if (evidence === 'refused' || evidence === 'reset') return Math.min(processDeathMs, heartbeatMs)
  return evidence === 'closed' ? heartbeatMs : undefined
}

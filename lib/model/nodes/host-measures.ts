/**
 * The health metrics that a node reports about its host, with their thresholds and advice. `skein doctor` and the built-in alerts
 * share them.
 */

import { dayMs, hourMs } from '../../base/clock.js'
import { formatMemory } from '../../base/text/size-text.js'

const minuteMs = 60_000
const mebibyte = 1024 ** 2

/** A disk is stalled once a write has waited this long. A merely slow disk finishes several writes in that time. */
export const stalledAfterMs = 10_000

/** The thresholds at which a value needs attention (`watch`) and at which it blocks stopping a peer (`stop`). */
export const hostThresholds = {
  certificateLeftMs: {
    // Nodes renew with over 80 days left, workers without a directory with 12. Less means that renewal keeps failing.
    watch: 2 * dayMs,
    // A worker whose certificate expires while it is stopped needs a join string. Half a day covers a failed upgrade.
    stop: dayMs / 2,
  },
  clockMs: {
    // Clock skew misorders task and log timestamps, and distorts restart delays after a leader change. A difference of a few
    // seconds may be only the delay of the message that reported it.
    watch: 10_000,
    // New certificates begin an hour in the past, so that clocks may differ by as much.
    stop: hourMs,
  },
  syncMs: {
    // Every write waits for a majority's disks. A solid-state disk syncs in a few milliseconds, a spinning disk in about 20.
    watch: 100,
    // The next election needs two syncs in a row, the candidate's and a voter's, within an election timeout: 1 s at least by default.
    stop: 500,
  },
  diskFreeBytes: {
    // Task logs and the next release's packages need space in addition to the Raft log.
    watch: 2_048 * mebibyte,
    // A starting manager may create a log segment (64 MiB) and a snapshot before it removes the files they replace.
    stop: 256 * mebibyte,
  },
} as const

/** The part of a node's load that is evaluated. */
interface HostHealthMetrics {
  readonly diskFreeBytes?: number
  readonly engineDiskFreeBytes?: number
  readonly syncMs?: number
  readonly writeAgeMs?: number
  readonly certificateEnds?: Date
  readonly clockAheadMs?: number
}

export interface HostMeasure {
  readonly limits: { readonly watch: number; readonly stop: number }
  /** Which values are the bad ones. */
  readonly badness: 'high' | 'low'
  value(metrics: HostHealthMetrics, wallMs: number): number | undefined
  /** Describes a bad value. The text follows the node's name. */
  describe(value: number, metrics: HostHealthMetrics): string
  readonly remedy: string
}

export const hostMeasures = {
  certificates: {
    limits: hostThresholds.certificateLeftMs,
    badness: 'low',
    value: ({ certificateEnds }, wallMs) => certificateEnds && certificateEnds.getTime() - wallMs,
    describe: (left) => (left <= 0 ? 'has one that ended' : `has one for ${formatRoundedDuration(left)}`),
    remedy: 'see why it is not renewed in the log of that peer',
  },
  clocks: {
    limits: hostThresholds.clockMs,
    badness: 'high',
    value: ({ clockAheadMs }) => clockAheadMs && Math.abs(clockAheadMs),
    describe: (off, { clockAheadMs = 0 }) => `is ${formatRoundedDuration(off)} ${clockAheadMs > 0 ? 'ahead' : 'behind'}`,
    remedy: 'have it set by NTP',
  },
  log: {
    limits: hostThresholds.syncMs,
    badness: 'high',
    // The average of a stalled disk is out of date, and must not forbid the restart that may repair it.
    value: ({ syncMs, writeAgeMs = 0 }) => (writeAgeMs < stalledAfterMs ? syncMs : undefined),
    describe: (ms) => `takes ${formatRoundedDuration(ms)} to write and sync`,
    remedy: 'give it a faster disk, or one that nothing else keeps busy',
  },
  disks: {
    limits: hostThresholds.diskFreeBytes,
    badness: 'low',
    value: leastFreeBytes,
    // Two measurements of the same disk differ a little.
    describe: (free, { diskFreeBytes = Infinity }) =>
      `has ${formatMemory(free)} free${free < 0.9 * diskFreeBytes ? " for Docker's data" : ''}`,
    remedy: 'free disk space there, or enlarge the disk; logs and upgrades need 2 GiB',
  },
} as const satisfies Record<string, HostMeasure>

/** The free space for the data directory or for the engine's data, whichever is less. */
export function leastFreeBytes({ diskFreeBytes: own, engineDiskFreeBytes: engine }: HostHealthMetrics): number | undefined {
  return own === undefined || engine === undefined ? (own ?? engine) : Math.min(own, engine)
}

export function reachesThreshold({ badness, limits }: HostMeasure, value: number, limit: 'watch' | 'stop'): boolean {
  return badness === 'high' ? value >= limits[limit] : value <= limits[limit]
}

/** Formats a duration, rounded to one unit. */
export function formatRoundedDuration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  if (ms < 2 * minuteMs) return `${Math.round(ms / 1_000)} s`
  if (ms < 2 * hourMs) return `${Math.round(ms / minuteMs)} min`
  return ms < 2 * dayMs ? `${Math.round(ms / hourMs)} h` : `${Math.floor(ms / dayMs)} days`
}

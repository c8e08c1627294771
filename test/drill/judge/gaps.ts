/** The promise of service: decides how long a client may fail. Pure. */
import type { HostName } from '../steps.js'

/** `page` and `socket` need only the replicated app. `order` also needs the database, and `cart` the cache. */
export const errands = ['page', 'socket', 'order', 'cart'] as const
export type Errand = (typeof errands)[number]

export interface Failure {
  /** The host whose port 80 the client uses. */
  readonly door: HostName
  readonly errand: Errand
  readonly startMs: number
  readonly endMs: number
  /** The start of the client's first failed request since its last success. */
  readonly gapStartMs: number
  readonly text: string
}

export interface Disturbance {
  /** `host` also stands for the loss of a host's engine, cable or disk space. `cluster` is a restore. */
  readonly kind: 'peer' | 'database' | 'cache' | 'host' | 'drain' | 'registry' | 'cluster'
  readonly host?: HostName
  readonly startMs: number
  /** Infinity until it is repaired. */
  repairedMs: number
}

/** The host that has the data of an errand. */
export type Homes = Partial<Record<Errand, HostName>>

export const restartGapMs = 15_000
export const lossGapMs = 45_000

/**
 * The time after which no request may begin and fail. -Infinity if nothing excuses the failure.
 * @param disturbances All since the shop was last calm.
 */
export function deadlineOf(failure: Failure, disturbances: readonly Disturbance[], homes: Homes): number {
  const begun = disturbances.filter(({ startMs }) => startMs <= failure.endMs)
  const excusing = begun.filter((each) => mayCause(each, failure, homes))
  // Two faults can take the quorum, both replicas, or the only source of an image. The time then counts from the last repair.
  const lastRepairMs = begun.length > 1 ? Math.max(...begun.map(({ repairedMs }) => repairedMs)) : -Infinity
  return Math.max(
    ...excusing.map((each) => {
      const gapMs = ['peer', 'database', 'cache'].includes(each.kind) ? restartGapMs : lossGapMs
      return Math.max(countsFrom(each, failure, homes), lastRepairMs) + gapMs
    }),
  )
}

function mayCause({ kind, host }: Disturbance, { errand }: Failure, homes: Homes): boolean {
  if (kind === 'drain') return homes[errand] === host
  if (kind === 'cache') return errand === 'cart'
  return kind === 'database' ? errand === 'order' : kind !== 'registry'
}

function countsFrom({ kind, host, startMs, repairedMs }: Disturbance, failure: Failure, homes: Homes): number {
  if (kind === 'peer' || kind === 'database' || kind === 'cache')
    return Math.min(Math.max(startMs, failure.gapStartMs), repairedMs)
  const isNeeded = kind === 'cluster' || host === failure.door || host === homes[failure.errand]
  return isNeeded ? repairedMs : startMs
}

/** The settings, stored state and request counts of canary rollouts. */

/**
 * A canary is the first stage of a rollout: a few tasks of the new version get a share of the requests, and their error rate
 * decides whether it continues.
 */
export interface CanaryPolicy {
  /** Tasks of the new version that run until the promotion, at most one for each slot. Default 1. */
  readonly replicas?: number | 'all'
  /** The new version's share of the requests, from 0 to 100. Needs a route. Default: the share that its tasks have by their number. */
  readonly percent?: number
  /** Milliseconds for which the canaries serve before the rollout continues. Default 'manual': until `promoteRollout`. */
  readonly promote?: 'manual' | number
  /** The fraction of the canaries' requests that may get a 5xx response, from 0 to 1. Default 0.05. */
  readonly maxErrorRate?: number
}

export const canaryDefaults = { replicas: 1, promote: 'manual', maxErrorRate: 0.05 } as const

/** The canary's part of a rollout's record. The numbers stay in the spec, so that they can change without a new version. */
export interface CanaryRecord {
  /** `watching`: all canaries have run for `monitorMs`. `aborted`: this rollout replaces the canaries of the last rollout. */
  readonly stage: 'starting' | 'watching' | 'promoted' | 'aborted'
  /** Tasks from this spec version on are canaries. A deploy during a canary keeps the number. */
  readonly fromVersion: number
  /** Since when all canaries were ready. Set from `watching` on. */
  readonly sinceMs?: number
  /** Why the canary was promoted. In `watching`, why that stage began without any canary. */
  readonly reason?: string
}

/** A canary that is neither promoted nor aborted yet: its state, together with its settings and their defaults. */
export type OpenCanary = CanaryRecord & CanaryPolicy & Required<Omit<CanaryPolicy, 'percent'>>

interface WithCanary {
  readonly spec: { readonly update?: { readonly canary?: CanaryPolicy } }
  readonly rollout?: {
    readonly specVersion: number
    readonly phase: string
    readonly phaseAtMs: number
    readonly canary?: CanaryRecord
  }
  /** The latest outage: a time at which a node could not observe a task of the version. */
  readonly unobserved?: { readonly atMs: number }
}

/** Undefined unless a canary holds the rollout back. */
export function openCanaryOf({ spec, rollout }: WithCanary): OpenCanary | undefined {
  const [policy, record] = [spec.update?.canary, rollout?.canary]
  if (policy === undefined || (record?.stage !== 'starting' && record?.stage !== 'watching')) return undefined
  return { ...canaryDefaults, ...policy, ...record }
}

/** When a timed canary is promoted. After a pause or an outage its time begins again. */
export function promotionAtMs(service: WithCanary, { promote, sinceMs }: OpenCanary): number | undefined {
  return promote === 'manual' || sinceMs === undefined ? undefined : Math.max(sinceMs, countedFromMs(service)) + promote
}

export function canaryCountOf({ replicas = canaryDefaults.replicas }: CanaryPolicy, slots: number): number {
  return replicas === 'all' ? slots : Math.min(replicas, slots)
}

/** Names the period over which requests are counted. A further deploy begins a new period, and so do a resume and an outage. */
export function periodOf(service: WithCanary): string {
  return `${service.rollout?.specVersion}@${countedFromMs(service)}`
}

function countedFromMs({ rollout, unobserved }: WithCanary): number {
  return Math.max(rollout?.phaseAtMs ?? 0, unobserved?.atMs ?? 0)
}

/** How many requests one version of a service got, and how many of them failed. */
export interface RequestCount {
  /** Requests that have ended. */
  readonly requests: number
  /** Requests that ended with a 5xx response. */
  readonly errors: number
  /** Requests that a canary has received, but has not begun to respond to. Absent if there are none. */
  readonly unanswered?: number | undefined
}

/** The request counts of a canary and of the version that it would replace. */
export interface VersionCounts {
  /** The requests of the new version. */
  readonly canary: RequestCount
  /** The requests of all earlier versions. */
  readonly old: RequestCount
}

/** What one proxy has counted for one service since the period began. */
export interface CanaryReport extends VersionCounts {
  /** Service id. */
  readonly service: string
  readonly period: string
  /** Tells these counts from those of an earlier proxy on the same node. */
  readonly counter: string
}

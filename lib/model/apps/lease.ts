/**
 * The replicated records behind distributed locks and duties. A duty is app code that runs in one process at a time: a singleton,
 * a cron job (`schedule`) or an `onLeader` callback. A process opens a lease, and queues for a name with a claim, which its
 * ticket identifies. A granted claim gets a `fence`: a fencing token that increases with each grant. Queue workers hold their
 * jobs under the same leases. See contributing/internals/leases.md.
 */

import { dayMs } from '../../base/clock.js'
import { defaultNamespace, type InNamespace } from '../tenants/namespace.js'

/** A process keeps its lease alive by renewing it with the leader. Everything that the process claimed ends with the lease. */
export interface LeaseRecord extends InNamespace {
  /** Lists never show the id, because it is enough to end the lease. */
  readonly id: string
  /** A node id, or an id that a client generated for itself. */
  readonly node: string
  /** Rises with each start of the node. 0 for a client. */
  readonly epoch: number
  /** Where the leader could connect to the process when the lease opened, or '' if it could not. */
  readonly address: string
  readonly ttlMs: number
  /**
   * The cluster's base for fencing tokens when the lease opened. A recovery of the cluster changes the base, so an earlier lease
   * cannot be renewed.
   */
  readonly fenceBase: number
  /** The id of the task in which the process works on a queue. */
  readonly task?: string
  /** The queue workers, and the claim tickets of cron jobs, that have announced a stop but may still be running work. */
  readonly stopping?: readonly string[]
  /** Set if a job handler may block the lease's renewals, and its worker follows the rules for such handlers. */
  readonly mayBlock?: true
  /**
   * `registered`: the app has work to do when its process stops. `releasing`: the process is stopping, and the holder of a lock or
   * duty may still write. `running`: the app's last work runs too.
   */
  readonly lastWork?: (typeof lastWorkStates)[number]
}

/** A lease passes through these in this order. */
export const lastWorkStates = ['registered', 'releasing', 'running'] as const

/** How long the queue jobs of an expired lease stay reserved for their holder, before other workers may take them. */
export const reserveMs = {
  /** A manager that still accepts connections is probably blocked by a handler. The job would block the next manager too. */
  blocked: 60_000,
  /** The holder runs again, and is about to report its attempts. */
  closed: 5_000,
} as const

/** The lease duration with which a job is retried after a lease of `ttlMs` has expired. */
export function longerLeaseMs(ttlMs: number): number {
  return Math.min(6 * ttlMs, 600_000)
}

export const claimKinds = ['lock', 'singleton', 'schedule', 'leader'] as const
export type ClaimKind = (typeof claimKinds)[number]

/** The name that all `onLeader` work shares. */
export const leaderDuty = '(leader)'

/** A cron job's schedule, and what to do about scheduled times that were missed. */
export interface Timetable {
  readonly expression: string
  readonly timezone: string
  readonly missed: 'skip' | 'run-once'
}

export interface ClaimRequest {
  /** Chosen by the process, and never reused. */
  readonly ticket: string
  readonly lease: string
  readonly name: string
  readonly kind: ClaimKind
  readonly timetable?: Timetable
  /** For a lock: how many claims may hold it at a time. Absent for 1. All claims on a name have the same number. */
  readonly slots?: number
}

/** One place in the queue for a name. */
export interface LeaseClaim extends ClaimRequest, InNamespace {
  readonly node: string
  /** The log index of the command that made the claim, which orders the queue. */
  readonly version: number
  /** When the claim began to wait, or was granted. */
  readonly sinceMs: number
  /** Set once the claim is granted. */
  readonly fence?: number
  /** Which of the `slots` a granted claim holds, from 0. */
  readonly slot?: number
  /** When the holder reported that its work still runs although its signal has aborted. */
  readonly overrunMs?: number
}

export const runOutcomes = ['running', 'ok', 'failed', 'stopped', 'lost'] as const

/** One call of an app's work. */
export interface WorkRun {
  readonly ticket: string
  readonly node: string
  readonly fence: number
  readonly startedMs: number
  readonly outcome: (typeof runOutcomes)[number]
  /** The scheduled time, for the run of a schedule. */
  readonly forMs?: number
  readonly endedMs?: number
  readonly error?: string
  /** A stop cut this lost run short, so it does not count against the limit on starts. */
  readonly isInterrupted?: true
}

/** An inclusive range of scheduled times. */
export interface ScheduledRange {
  readonly fromMs: number
  readonly toMs: number
}

export const skipReasons = {
  busy: 'the previous run had not ended',
  absent: 'no process was ready to start it in time, or the leader was unresponsive',
} as const

/** Consecutive scheduled times that passed without a run. */
export interface SkippedRange extends ScheduledRange {
  readonly why: keyof typeof skipReasons
  /** The holder that reported the times. */
  readonly node: string
  /** Orders the record among the runs. No work receives this fence. */
  readonly fence: number
  readonly atMs: number
}

/** The history of a singleton, of a schedule or of leader work. The record outlives its claims. Locks have no history. */
export interface DutyRecord extends InNamespace {
  readonly name: string
  readonly kind: ClaimKind
  /** When a holder first registered this timetable. Earlier times do not count as missed. */
  readonly sinceMs: number
  /** Newest first. */
  readonly runs: readonly WorkRun[]
  /** Newest first. Absent in a row that was stored below level 5. */
  readonly skips?: readonly SkippedRange[]
  /** Covers every scheduled time that was ever started. Ascending. */
  readonly started: readonly ScheduledRange[]
  /** When a run outside the timetable was requested. Absent once that run has started. */
  readonly requestedMs?: number
  /** The timetable of the latest holder. */
  readonly timetable?: Timetable
}

/** Includes the version, so that a delayed duplicate of the request cannot revive a lease that has ended. */
export function leaseId(nonce: string, version: number): string {
  return `${nonce}.${version}`
}

/**
 * The table key for a name or ticket in a namespace. Neither contains control characters, so keys in `default` cannot collide
 * with those of other namespaces.
 */
export function keyIn(namespace: string | undefined, text: string): string {
  return namespace === undefined || namespace === defaultNamespace ? text : `\x01${namespace}\x01${text}`
}

/** The namespace of a `keyIn`. Undefined for `default`. */
export function namespaceOfKey(key: string): string | undefined {
  return key.startsWith('\x01') ? key.slice(1, key.indexOf('\x01', 1)) : undefined
}

/** The table key of the claims that wait for one name, and of a duty's record. */
export function nameKey({ namespace, name }: InNamespace & { readonly name: string }): string {
  return keyIn(namespace, name)
}

/** The key of a claim. */
export function ticketKey({ namespace, ticket }: InNamespace & { readonly ticket: string }): string {
  return keyIn(namespace, ticket)
}

/** A shorter lease would end during an ordinary garbage collection or election. */
export const leaseMsMin = 500
export const leaseMsMax = dayMs
/** Each grant visits the lock's holders. */
export const lockSlotsMax = 1_000
export const claimNameBytesMax = 256
export const runErrorCharsMax = 200

/**
 * The leader ends a lease this long after the holder's connection broke, if the holder's port refuses connections. A firewall
 * can produce the same evidence, so a holder that finds itself refused gives up after half of this time.
 */
export const deathGraceMs = 500

/** The public types of locks, singletons, leader work and schedules. See docs/guides/coordination.md. */

import { claimNameBytesMax } from '../model/lease.js'
import type { Call } from './call.js'
import type { List } from './objects.js'

/** The right to do some work, which one process has at a time. */
export interface Turn {
  /** Aborts before the same work can begin in another process. */
  readonly signal: AbortSignal
  /** Rises with each turn, for the life of the cluster. Store it with your data and refuse smaller fences. */
  readonly fence: bigint
  /** This peer's node id. A client has a generated id. */
  readonly node: string
}

export interface ScheduledTurn extends Turn {
  readonly scheduledFor: Date
}

export interface LeaseOptions {
  /** How long the cluster waits for a silent holder. The lease renews itself. Default 10,000, and 5,000 for `onLeader`. */
  readonly leaseMs?: number
}

export interface LockOptions extends Call, LeaseOptions {
  /** How long to wait for other holders. 0 tries once. Default: no limit. */
  readonly waitMs?: number
}

export interface CronOptions extends LeaseOptions {
  /** An IANA name such as `Europe/Rome`. Default: UTC. */
  readonly timezone?: string
  /** `run-once` repeats a lost run, and makes up for the latest time that no peer started. Default `skip`. */
  readonly missed?: 'skip' | 'run-once'
  /** After this time a run's signal aborts with ERR_SKEIN_TIMEOUT, and the run counts as failed. Default: no limit. */
  readonly timeoutMs?: number
}

export interface Lock extends AsyncDisposable {
  readonly name: string
  /** See `Turn.fence`. */
  readonly fence: bigint
  /** Aborts when the lock is lost or released, before another process can get it. At `stop()`, release the lock within 5 s. */
  readonly signal: AbortSignal
  /** Never rejects. If the cluster is unreachable, the lock ends with its lease. Idempotent. */
  release(): Promise<void>
}

/** Work that this process has offered to do. */
export interface Registration extends Disposable, AsyncDisposable {
  /** Withdraws the offer and aborts the work. Resolves when another process can take over. Never rejects. Idempotent. */
  stop(): Promise<void>
}

export interface Claimant {
  readonly node: string
  readonly nodeName: string
  readonly since: Date
}

export interface DutyRun<Fence = bigint> {
  readonly node: string
  readonly nodeName: string
  readonly fence: Fence
  /**
   * `stopped`: handed over in order. `lost`: the lease ended first, or a scheduled run was interrupted.
   * `skipped`: no run at all, but the times from `scheduledFor` to `skippedUntil`, with the reason in `error`.
   */
  readonly outcome: 'running' | 'ok' | 'failed' | 'stopped' | 'lost' | 'skipped'
  readonly startedAt: Date
  readonly endedAt?: Date
  readonly scheduledFor?: Date
  readonly skippedUntil?: Date
  readonly error?: string
}

/** A lock, a singleton, a schedule, or the leader's work. */
export interface Duty<Fence = bigint> {
  readonly name: string
  readonly kind: 'lock' | 'singleton' | 'schedule' | 'leader'
  readonly holder?: Claimant & { readonly fence: Fence }
  /** In order of asking. */
  readonly waiting: readonly Claimant[]
  /** The last 20 runs, newest first. Empty for a lock. */
  readonly runs: readonly DutyRun<Fence>[]
  readonly schedule?: { readonly expression: string; readonly timezone: string; readonly missed: 'skip' | 'run-once' }
}

export interface Locks {
  /**
   * Waits for the lock, in order of asking. `signal` cancels only the wait. Locks are not reentrant.
   * @throws ERR_SKEIN_TIMEOUT (`detail.reason` is `held` or `no-answer`), ERR_SKEIN_ABORTED, ERR_SKEIN_ALREADY_EXISTS (a duty has the name),
   * ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_NO_QUORUM, ERR_SKEIN_STOPPED
   */
  acquire(name: string, o?: LockOptions): Promise<Lock>
  /**
   * Like `acquire`, but resolves to undefined if the lock is held. `waitMs` is 0 by default.
   * @throws as `acquire`; ERR_SKEIN_TIMEOUT only if the cluster did not answer
   */
  tryAcquire(name: string, o?: LockOptions): Promise<Lock | undefined>
  /** The held locks, with the processes that wait for them. */
  list(o?: Call): Promise<List<Duty>>
}

export interface Duties {
  /** Leader work, singletons, schedules and locks, by name. */
  list(o?: Call): Promise<List<Duty>>
}

export interface Coordination {
  readonly locks: Locks
  readonly duties: Duties
  /**
   * Runs `work` in one of the processes that offer this name. Work that throws starts again after a growing delay.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_ALREADY_EXISTS (this process uses the name), ERR_SKEIN_STOPPED
   */
  singleton(name: string, work: (turn: Turn) => unknown, o?: LeaseOptions): Registration
  /**
   * Starts `work` at most once in the cluster for each time of the cron expression. Runs do not overlap.
   * @throws as `singleton`
   */
  cron(name: string, expression: string, work: (turn: ScheduledTurn) => unknown, o?: CronOptions): Registration
}

export interface Grant {
  readonly ticket: string
  readonly fence: number
  /** The leader asks the holder to hand the duty to a peer that has fewer. */
  readonly shouldYield: boolean
  /** For a schedule: see `DutyRecord.sinceMs`. */
  readonly sinceMs?: number
  /** For a schedule: the time of a lost run that is to be repeated. */
  readonly repeatMs?: number
  /** For a schedule: the latest time that was started or skipped. Leaders before release 0.5.0 omit it. */
  readonly settledMs?: number
}

export const claimNameWords = `expected text of 1 to ${claimNameBytesMax} bytes without control characters`

export function isClaimName(name: unknown): name is string {
  if (typeof name !== 'string' || name === '') return false
  return Buffer.byteLength(name) <= claimNameBytesMax && !/[\p{Cc}\p{Surrogate}]/u.test(name)
}

/**
 * The public types and RPC declarations of locks and duties: singletons, cron jobs and `onLeader` work, which each run in one
 * process at a time.
 *
 * A process opens a lease and keeps renewing it. Under that lease it makes claims on names, each identified by a ticket. The
 * leader grants a name to one claim at a time, with a fencing token (`fence`). When the lease ends, so do its claims. See
 * docs/guides/coordination.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import {
  claimKinds,
  claimNameBytesMax,
  lastWorkStates,
  leaderDuty,
  leaseMsMax,
  leaseMsMin,
  lockSlotsMax,
  runErrorCharsMax,
} from '../../../model/apps/lease.js'
import { levelFor } from '../../../model/capabilities.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { count } from '../schemas.js'
import { batchMethod } from './batched-writes.js'

/** A process's exclusive right to run a singleton, a cron job or the leader's work. */
export interface Turn {
  /** Aborts before the same work can begin in another process. */
  readonly signal: AbortSignal
  /**
   * A fencing token that increases with each turn, for the life of the cluster. Store it with your data, and reject writes with a
   * smaller one.
   */
  readonly fence: bigint
  /** This peer's node id. A client has a generated id. */
  readonly node: string
}

/** What the work of `cron` receives: a turn, and the time for which it was due. */
export interface ScheduledTurn extends Turn {
  /** The time of the schedule that this run serves. The run may begin later. */
  readonly scheduledFor: Date
}

/** How long the cluster waits for an unresponsive holder before another process may take over. */
export interface LeaseOptions {
  /**
   * Milliseconds after which an unresponsive holder loses its lease. The lease is renewed automatically. Default 10,000, and
   * 5,000 for `onLeader`.
   */
  readonly leaseMs?: number | undefined
}

/** How many may hold a lock, how long to wait for it, and the lease under which to hold it. */
export interface LockOptions extends Call, LeaseOptions {
  /** Milliseconds to wait for other holders. 0 tries once. Default: no limit. */
  readonly waitMs?: number | undefined
  /**
   * How many callers may hold the lock at a time, up to 1,000, which makes it a semaphore. All callers must pass the same number.
   * Default 1.
   */
  readonly slots?: number | undefined
}

/** A schedule's time zone, its handling of missed times, and the time limit of a run. */
export interface CronOptions extends LeaseOptions {
  /** An IANA name such as `Europe/Rome`. Default: UTC. */
  readonly timezone?: string | undefined
  /** `run-once` repeats a lost run, and makes up for the latest time that no peer started. Default `skip`. */
  readonly missed?: 'skip' | 'run-once' | undefined
  /** After this time a run's signal aborts with ERR_SKEIN_TIMEOUT, and the run counts as failed. Default: no limit. */
  readonly timeoutMs?: number | undefined
}

/** A hold on a name, which is exclusive unless the lock has several `slots`. Its signal aborts when the hold is lost. */
export interface Lock extends AsyncDisposable {
  /** The lock's name. */
  readonly name: string
  /** Which of the lock's `slots` this is, from 0. No two holders have the same slot at a time. */
  readonly slot: number
  /** A fencing token that increases with each holder of a slot. Store it with your data, and reject writes with a smaller one. */
  readonly fence: bigint
  /** Aborts when the lock is lost or released, before another process can get it. `stop()` aborts it too, and waits for the release. */
  readonly signal: AbortSignal
  /** Releases the lock. If the cluster is unreachable, the lock expires with its lease instead. Never rejects. Idempotent. */
  release(): Promise<void>
}

/** Work that this process has offered to do. */
export interface Registration extends Disposable, AsyncDisposable {
  /**
   * Withdraws the offer and aborts the work. Resolves when the work has returned, or after 30 s. No other process takes over
   * before it has returned. Never rejects. Idempotent.
   */
  stop(): Promise<void>
}

/** A cron job that this process has offered to run. */
export interface CronRegistration extends Registration {
  /** Withdraws the offer and aborts a run. Resolves when the run has returned, or after 30 s. Never rejects. Idempotent. */
  stop(): Promise<void>
  /** Starts no further run, and gives the current one `timeoutMs` to finish before it is aborted. */
  stop(o: { readonly timeoutMs?: number | undefined }): Promise<void>
}

/** Lets an app do its own last work when its peer or client stops. */
export interface OnStop {
  /**
   * Registers work that `stop()` runs first, such as closing a server and saving what is in memory. Meanwhile calls still work,
   * locks and singletons are still held, and managers that stop together keep their quorum. All registered functions run at the same
   * time. `signal` aborts when the stop's `timeoutMs` is over, by default after 30 s. An error is logged.
   * @returns Dispose of it to withdraw the work.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STOPPED (the stop has begun)
   * @example
   * const unsaved = { visits: 7 }
   * peer.onStop(({ signal }) => peer.kv.increment('visits', unsaved.visits, { signal }))
   * process.once('SIGTERM', () => peer.stop())
   */
  onStop(work: (stop: { readonly signal: AbortSignal }) => unknown): Disposable
}

/** A process that holds a lock or a duty, or waits for it. */
export interface Claimant {
  /** The id of the peer's node, or a client's generated id. */
  readonly node: string
  /** The name of that peer or client. */
  readonly nodeName: string
  /** When the process began to hold, or to wait. */
  readonly since: Date
}

/** Where and when a duty ran, and with what outcome. */
export interface DutyRun<Fence = bigint> {
  /** The id of the peer's node, or a client's generated id. */
  readonly node: string
  /** The name of that peer or client. */
  readonly nodeName: string
  /** The run's fencing token. See `Turn.fence`. */
  readonly fence: Fence
  /**
   * `stopped`: handed over in order. `lost`: the lease ended first, or a scheduled run was interrupted.
   * `skipped`: no run at all, but the times from `scheduledFor` to `skippedUntil`, with the reason in `error`.
   */
  readonly outcome: 'running' | 'ok' | 'failed' | 'stopped' | 'lost' | 'skipped'
  /** When the run began. */
  readonly startedAt: Date
  /** Absent while the run is under way. */
  readonly endedAt?: Date
  /** The time of the schedule that the run serves. */
  readonly scheduledFor?: Date
  /** The last of the skipped times. */
  readonly skippedUntil?: Date
  /** What the work threw, or why times were skipped. */
  readonly error?: string
}

/** A lock, a singleton, a schedule, or the leader's work. */
export interface Duty<Fence = bigint> {
  /**
   * The name that was passed to `locks.acquire`, `singleton` or `cron`. Work registered with `onLeader` is listed as `(leader)`.
   */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** Which call uses the name. */
  readonly kind: 'lock' | 'singleton' | 'schedule' | 'leader'
  /** The process that holds the lock or runs the work, with its fencing token. Absent if there is none. */
  readonly holder?: Claimant & { readonly fence: Fence }
  /** Only for a lock with several slots: their number. */
  readonly slots?: number
  /** Only for a lock with several slots: all its holders, in the order in which they asked. `holder` is the first. */
  readonly holders?: readonly (Claimant & { readonly fence: Fence; readonly slot: number })[]
  /** The processes that wait to take over, in the order in which they asked. */
  readonly waiting: readonly Claimant[]
  /** The last 20 runs, newest first. Empty for a lock. A list of all namespaces has only the last run. */
  readonly runs: readonly DutyRun<Fence>[]
  /** Only for a schedule: its settings. */
  readonly schedule?: { readonly expression: string; readonly timezone: string; readonly missed: 'skip' | 'run-once' }
}

/** `cluster.locks`: distributed locks with fencing tokens. */
export interface Locks {
  /**
   * Waits for the lock. Waiters get it in the order in which they asked. `signal` cancels only the wait. Locks are not reentrant.
   * @throws ERR_SKEIN_TIMEOUT (`detail.reason` is `held` or `no-answer`), ERR_SKEIN_ABORTED, ERR_SKEIN_ALREADY_EXISTS (a
   *   singleton or cron job has the name), ERR_SKEIN_INVALID_OPTION (also if its holders have another number of
   *   `slots`), ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_NO_QUORUM, ERR_SKEIN_STOPPED
   * @example
   * const lock = await cluster.locks.acquire('invoice:42', { waitMs: 5_000 })
   * try {
   *   await fetch(`https://billing.example.com/invoices/42?fence=${lock.fence}`, { method: 'POST', signal: lock.signal })
   * } finally {
   *   await lock.release()
   * }
   */
  acquire(name: string, o?: LockOptions): Promise<Lock>
  /**
   * Like `acquire`, but resolves to undefined if the lock is held. `waitMs` is 0 by default.
   * @throws as `acquire`; ERR_SKEIN_TIMEOUT only if the cluster did not respond
   * @example
   * const lock = await cluster.locks.tryAcquire('cleanup')
   * if (lock !== undefined) await cluster.kv.delete('scratch').finally(() => lock.release())
   */
  tryAcquire(name: string, o?: LockOptions): Promise<Lock | undefined>
  /**
   * Acquires the lock, calls `work`, and releases the lock when the work has settled. Resolves or rejects as the work does.
   * @throws Whatever `work` throws, and the errors of `acquire`, such as ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED and
   *   ERR_SKEIN_NO_QUORUM
   * @example
   * await cluster.locks.with('invoice:42', ({ fence, signal }) =>
   *   fetch(`https://billing.example.com/invoices/42?fence=${fence}`, { method: 'POST', signal }),
   * )
   */
  with<T>(name: string, work: (lock: Lock) => T | PromiseLike<T>, o?: LockOptions): Promise<T>
  /** Lists the locks that are held, with the processes that wait for them. */
  list(o?: Call): Promise<List<Duty>>
}

/** `cluster.duties`: lists and controls the singletons and cron jobs of all processes. */
export interface Duties {
  /** Lists the singletons, cron jobs, locks and leader work, sorted by name. */
  list(o?: Call): Promise<List<Duty>>
  /**
   * Triggers a cron job now, or after its current run. Resolves when the cluster has stored the request. Requests that wait
   * together share one run, and the regular schedule is not affected.
   * @throws ERR_SKEIN_NOT_FOUND if no process offers a schedule with this name
   * @example await cluster.duties.run('report')
   */
  run(name: string, o?: Call): Promise<void>
  /**
   * Frees a name whose holder still works more than 5 s after its signal has aborted. The next holder can then overlap with that
   * work, so prefer to restart the process.
   * @throws ERR_SKEIN_NOT_FOUND if nobody holds the name, ERR_SKEIN_PRECONDITION if its holder has no such work
   * @example await cluster.duties.release('exporter')
   */
  release(name: string, o?: Call): Promise<void>
  /**
   * Ends every lease of this namespace, with its locks, turns and ephemeral keys, so that the namespace can be removed. Revoke its
   * access keys first: a holder that can still call learns of the loss only afterwards, and offers its work again.
   * @throws ERR_SKEIN_PRECONDITION in `default`, ERR_SKEIN_FORBIDDEN (not an admin)
   */
  evict(o?: Call): Promise<void>
}

/** The locks, singletons and schedules of a cluster. */
export interface Coordination {
  /** Locks that one caller in the cluster holds at a time, and semaphores. */
  readonly locks: Locks
  /** Lists which process does which work. */
  readonly duties: Duties
  /**
   * Runs `work` in one of the processes that offer this name. Work that throws starts again after a growing delay.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_ALREADY_EXISTS (this process uses the name), ERR_SKEIN_STOPPED
   * @example
   * import { setTimeout as sleep } from 'node:timers/promises'
   *
   * cluster.singleton('poller', async ({ signal }) => {
   *   while (!signal.aborted) {
   *     console.log('polling')
   *     await sleep(1_000, undefined, { signal })
   *   }
   * })
   */
  singleton(name: string, work: (turn: Turn) => unknown, o?: LeaseOptions): Registration
  /**
   * Starts `work` at most once in the cluster for each time of the cron expression. Runs do not overlap.
   * @throws ERR_SKEIN_INVALID_OPTION (such as a bad expression or time zone), ERR_SKEIN_ALREADY_EXISTS (this process uses the
   *   name), ERR_SKEIN_STOPPED
   * @example
   * cluster.cron('report', '0 3 * * *', ({ scheduledFor }) => console.log('report of', scheduledFor), { timezone: 'Europe/Rome' })
   */
  cron(name: string, expression: string, work: (turn: ScheduledTurn) => unknown, o?: CronOptions): CronRegistration
}

/** Tells a process that its claim now holds the lock or duty. */
export interface ClaimGrant {
  readonly ticket: string
  readonly fence: number
  /** For a lock with several slots. */
  readonly slot?: number
  /** The leader asks the holder to hand the duty to a peer that has fewer. */
  readonly shouldYield: boolean
  /** For a schedule: when a holder first registered it with these settings. Earlier times do not count as missed. */
  readonly sinceMs?: number
  /** For a schedule: the time of a lost run that is to be repeated. */
  readonly repeatMs?: number
  /** For a schedule: the latest time that was started or skipped. */
  readonly settledMs?: number
  /** For a schedule: a run was requested, and has not started. */
  readonly isRequested?: true
}

/** What the leader adds when it opens or renews a lease. */
export interface LeaseResponse {
  readonly wallMs: number
  /** Always set. Without it, a client of 0.10.0 would neither announce its stops nor report the progress of jobs. */
  readonly hasHandBack?: true
  /** Always set. Without it, a client of 0.10.0 would neither keep the quorum for its last work nor postpone a job. */
  readonly hasLastWork?: true
}

export const claimNameMessage = `expected text of 1 to ${claimNameBytesMax} bytes without control characters`

export function isClaimName(name: unknown): name is string {
  if (typeof name !== 'string' || name === '') return false
  return Buffer.byteLength(name) <= claimNameBytesMax && !/[\p{Cc}\p{Surrogate}]/u.test(name)
}

const id = v.pipe(v.string(), v.regex(/^[\w.-]{1,64}$/))
const integer = (min: number, max: number) => v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max))
const short = v.pipe(v.string(), v.maxLength(256))
/** Up to the latest time that a `Date` holds. */
const timeMs = integer(0, 8.64e15)
const claimName = v.custom<string>(isClaimName, claimNameMessage)
const byLease = v.strictObject({ lease: id })

/** @internal */
export const leaseMethods = {
  /**
   * Only a peer sends `epoch`, which rises with each of its starts. With `mayExtend`, the leader lengthens a lease that is too
   * short instead of refusing it.
   */
  'leases.open': defineMethod({
    params: v.strictObject({
      nonce: v.pipe(id, v.maxLength(32)),
      node: id,
      epoch: v.optional(count),
      ttlMs: integer(leaseMsMin, leaseMsMax),
      mayExtend: v.boolean(),
    }),
    result: returns<LeaseResponse & { readonly lease: string; readonly ttlMs: number }>(),
    target: ['nonce'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /**
   * Writes nothing to the log. `sent` counts the grants on the holder's `lease` stream, and is null if the leader has none.
   * `isKeyless`: the lease has no ephemeral key. Never set in `default`, where a process keeps its one lease for keys.
   */
  'leases.renew': defineMethod({
    params: byLease,
    result: returns<LeaseResponse & { readonly sent: number | null; readonly isKeyless?: true }>(),
    target: ['lease'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'upkeep',
  }),
  /** Names the task in which the holder works on a queue, so that the leader stops idle workers first. */
  'leases.setTask': defineMethod({
    params: v.strictObject({ ...byLease.entries, task: v.pipe(v.string(), v.maxLength(64)) }),
    target: ['lease'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** Announces that a queue worker, or the holder of a cron job, starts no new work and is finishing what it has. */
  'leases.announceStop': defineMethod({
    params: v.strictObject({ ...byLease.entries, work: id }),
    target: ['lease', 'work'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** Tells stopping managers that the holder needs a quorum for its own stop. See `LeaseRecord.lastWork`. */
  'leases.expectLastWork': defineMethod({
    params: v.strictObject({ ...byLease.entries, state: v.picklist(lastWorkStates) }),
    target: ['lease', 'state'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** With `isExpired`, the lease's jobs wait a moment for the holder's late reports. */
  'leases.close': defineMethod({
    params: v.strictObject({ ...byLease.entries, isExpired: v.optional(v.boolean()) }),
    target: ['lease'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** The grants of a lease. If the stream breaks, the leader checks whether the holder has died. */
  lease: defineMethod({
    params: byLease,
    result: returns<ClaimGrant>(),
    effect: 'stream',
    servedBy: 'leader',
    isReopened: true,
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'grants',
  }),
  /** Requests a lock or duty. Returns null if the claim must wait; the grant then arrives on the `lease` stream. */
  'claims.ask': defineMethod({
    params: v.pipe(
      v.strictObject({
        ticket: id,
        lease: id,
        name: claimName,
        kind: v.picklist(claimKinds),
        ifFree: v.boolean(),
        slots: v.optional(integer(2, lockSlotsMax)),
        timetable: v.optional(v.strictObject({ expression: short, timezone: short, missed: v.picklist(['skip', 'run-once']) })),
      }),
      v.check(({ kind, name }) => (kind === 'leader') === (name === leaderDuty), `only leader work is named ${leaderDuty}`),
      v.check(({ kind, timetable }) => (kind === 'schedule') === (timetable !== undefined), 'only a schedule has a timetable'),
      v.check(({ kind, slots }) => kind === 'lock' || slots === undefined, 'only a lock has slots'),
    ),
    result: returns<ClaimGrant | null>(),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
    batch: { method: 'claims.writes' },
    isBrief: true,
  }),
  'claims.drop': defineMethod({
    params: v.strictObject({ ticket: id }),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
    batch: { method: 'claims.writes' },
    isBrief: true,
  }),
  'claims.writes': defineMethod({ ...batchMethod, lane: 'claims' }),
  /** Reports that the holder has aborted its work, which still runs. */
  'claims.overrun': defineMethod({
    params: v.strictObject({ ticket: id }),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
    level: levelFor('overrunClaims'),
  }),
  /** Starts the cron run that is due at `forMs`. Returns its fencing token, or null if that run may not start. */
  'runs.start': defineMethod({
    params: v.strictObject({ ticket: id, forMs: timeMs }),
    result: returns<number | null>(),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** Starts the run that `duties.run` requested. Returns null if no request waits. */
  'runs.take': defineMethod({
    params: v.strictObject({ ticket: id }),
    result: returns<{ readonly fence: number; readonly forMs: number } | null>(),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** Returns how many runs in a row have failed, on any peer. */
  'runs.end': defineMethod({
    params: v.strictObject({ ticket: id, fence: count, error: v.optional(v.pipe(v.string(), v.maxLength(runErrorCharsMax))) }),
    result: returns<number>(),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /**
   * Records scheduled times that passed without a run, because the previous run had not ended ('busy') or no process was ready
   * ('absent').
   */
  'runs.skip': defineMethod({
    params: v.strictObject({ ticket: id, fromMs: timeMs, toMs: timeMs, why: v.picklist(['busy', 'absent']) }),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  /** For a scheduled run that returned after its claim had ended. */
  'runs.succeed': defineMethod({
    params: v.strictObject({ name: claimName, ticket: id, fence: count }),
    target: ['ticket'],
    access: 'everybody',
    keyRole: 'coordinator',
    lane: 'claims',
  }),
  'duties.run': defineMethod({
    params: v.strictObject({ name: claimName }),
    target: ['name'],
    access: 'everybody',
    keyRole: 'coordinator',
  }),
  'duties.release': defineMethod({
    params: v.strictObject({ name: claimName }),
    target: ['name'],
    access: 'everybody',
    keyRole: 'coordinator',
    audit: 'changes',
    level: levelFor('overrunClaims'),
  }),
  'duties.evict': defineMethod({
    target: [],
    access: 'operators',
    keyRole: 'admin',
    audit: 'always',
  }),
  'duties.list': defineMethod({
    params: v.strictObject({ only: v.optional(v.literal('lock')) }),
    result: returns<List<Duty<number>>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'coordinator',
    isList: true,
  }),
}

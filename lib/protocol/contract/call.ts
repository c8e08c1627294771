/** The options and limits of every call. */

import type { DeployFence, StackWrite } from '../../model/stacks/release.js'
import type { WarningOptions } from '../../model/warning.js'
import type { Principal } from './principal.js'

/** Longest time one call may be given, in milliseconds. */
export const deadlineMsMax = 3_600_000
/**
 * The request id of the read by which a client compares its paths to the leader. That read always waits for a round of Raft, as a
 * write does, so a follower forwards it without a witness.
 */
export const pathProbeId = 'distance'
/** Longest request id. */
export const requestIdCharsMax = 128

/**
 * The options that most calls accept. An unknown option is rejected. A write that misses its deadline may still have been
 * applied.
 *
 * Besides the errors that it lists, a call to the cluster can reject with these common errors:
 * - ERR_SKEIN_INVALID_OPTION for a bad argument, and ERR_SKEIN_FORBIDDEN if the caller's role does not allow the call.
 * - ERR_SKEIN_NO_QUORUM, ERR_SKEIN_UNREACHABLE, ERR_SKEIN_BUSY or ERR_SKEIN_TIMEOUT if the cluster cannot serve it in time.
 * - ERR_SKEIN_OUTCOME_UNKNOWN if a write may have been applied. Retry it with the same `requestId`, unless the
 *   message says that this may apply it twice.
 * - ERR_SKEIN_ABORTED if `signal` aborts, and ERR_SKEIN_STOPPED if the peer or client has stopped.
 * - ERR_SKEIN_NOT_FOUND if the namespace does not exist, and ERR_SKEIN_BAD_ACCESS_KEY if the key is revoked or expired.
 */
export interface Call extends WarningOptions {
  /** Cancels the call with ERR_SKEIN_ABORTED. A write that was already sent may still be applied. */
  readonly signal?: AbortSignal | undefined
  /** The call's timeout in milliseconds, at most an hour. Default 10,000. */
  readonly deadlineMs?: number | undefined
  /**
   * Makes a write safe to repeat: the same id, method and target give the first outcome. A call with another
   * method or target is carried out, or rejected with ERR_SKEIN_INVALID_OPTION. At most 128 characters. Default: a new id.
   */
  readonly requestId?: string | undefined
}

/**
 * Options of a call that changes what runs. It returns as soon as the change is recorded, or with `wait: true` once the change is
 * done: every slot runs the current spec and has done so for 5 s, and every process that was to stop has ended. Tasks on nodes
 * that are down are not waited for.
 *
 * With `wait`, `deadlineMs` covers both the write and the wait. By default a rollout is followed to its end. Any other wait
 * ends after a minute without progress, or after an hour. A newly running replica counts as progress, and so does a process that
 * is still stopping. A failed wait does not undo the change.
 */
export interface WaitingCall extends Call {
  /**
   * Returns when the change is done, not when it is recorded. Default false. If a task crashes or cannot start, the
   * logger or `onWarning` gets the cause at once, and the wait continues while the task is retried.
   * @throws ERR_SKEIN_TASKS_EXHAUSTED with the failing task, ERR_SKEIN_TASK_REJECTED if its image, mount or port is unavailable,
   *   ERR_SKEIN_NOT_CONVERGED past the deadline, ERR_SKEIN_VERSION_CONFLICT with `detail.isApplied` if a newer change follows
   *   before this one is done
   */
  readonly wait?: boolean | undefined
}

/** The caller, and the namespace of the call. */
export interface StreamHead {
  /** Set by the API gate. A manager serves a call without it as a call of its own process. */
  readonly principal?: Principal | undefined
  /** A namespace's name, or `allNamespaces`. Default: the only namespace that the caller reaches, or else `default`. */
  readonly namespace?: string | undefined
}

/** Metadata sent with a call's parameters. `requestId` makes a retried write apply exactly once. */
export interface CallHead extends StreamHead {
  readonly requestId: string
  readonly deadlineMs: number
  readonly signal?: AbortSignal
  /** The call is a write of this deploy or removal. */
  readonly deploy?: DeployFence | StackWrite | undefined
  /** Asks that the call counts as this node's, even on a manager, whose calls otherwise count as an operator's. */
  readonly by?: string
  /** The Raft id and term of the follower that forwarded a read. They can save the leader a round of heartbeats. */
  readonly witness?: { readonly id: number; readonly term: number } | undefined
}

/**
 * ERR_SKEIN_BUSY reaches the caller after this time. If a rejection came within the same turn, an app that retries at once would
 * never yield to the event loop, and would block the renewals of its own leases.
 */
export const busyPauseMs = 50

/**
 * Each lane of a link has its own limit on calls in flight, so no lane can starve another.
 * - `upkeep`: sessions, certificates and renewals of leases. Without these calls a process loses what it holds.
 * - `grants`: the streams of leases, which stay open.
 * - `claims`: asking for locks and duties, and releasing them.
 * - `status`: the probe by which a caller chooses its manager.
 * - `watches`: watches of keys and objects, of which an app may hold thousands.
 * - `streams`: the other streams of the control API, such as logs.
 * - `other`: everything else, such as an app's reads and writes.
 */
export type CallLane = 'upkeep' | 'grants' | 'claims' | 'status' | 'watches' | 'streams' | 'other'

/** The same as `Call`, since every call accepts `onWarning`. */
export interface WarningCall extends Call {}

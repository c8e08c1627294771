/**
 * The metadata and the outcome of a command: one Raft log entry, whose operations change the cluster state. The operations are
 * defined in `protocol/store/resources`. "Needs level N" means that a field is written only once all managers support feature
 * level N.
 */

import type { TaskState } from './tasks/task.js'
import type { TaskStatus } from './tasks/task-status.js'
import type { AuditFacts } from './tenants/audit.js'

export interface CommandHead {
  /** Makes retries safe. A command whose id was applied recently returns the first outcome and changes nothing. */
  readonly requestId: string
  /**
   * Hashes that detect the reuse of a request id for a different request, which is rejected. The first covers the request's
   * method and target. Any others cover other names of that target, which a retry may use.
   */
  readonly fingerprints?: readonly number[] | undefined
  /** The leader's time when it proposed the command (see `protocol/store/leader-time`). Apply reads no local clock. */
  readonly atMs: number
  /** The leader's wall clock, in commands that check certificate expiry. Default: `atMs`. */
  readonly wallMs?: number | undefined
  /**
   * The requester: 'client', 'leader', or the id of a node acting for itself. A node cannot undo an operator's pause or drain.
   */
  readonly by: string
  /** The requester as events name it: a node id, or a client's role and host. */
  readonly who?: string | undefined
  /** Added to the audit trail if the command succeeds, so that no change is stored without its entry. */
  readonly audit?: AuditFacts | undefined
}

export type RequestIdentity = Pick<CommandHead, 'requestId' | 'fingerprints'>

export interface TaskObservation extends TaskStatus {
  readonly task: number
  readonly state: TaskState
  readonly exitCode?: number
}

/** The result of applying a command. Every replica computes the same result. */
export type CommandOutcome =
  | { readonly ok: true; readonly version: number; readonly result?: number }
  | { readonly ok: false; readonly code: string; readonly message: string; readonly detail: unknown }

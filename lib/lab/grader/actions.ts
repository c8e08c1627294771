/**
 * The actions with which the grader (`skein lab check`) drives simulated servers that run a student's Raft. A schedule is a
 * replayable list of actions. A message that no action delivers is lost, and one that two actions deliver is duplicated.
 */
import type { StudentRpc } from './rpc.js'

/** Names a message by the action that sent it, so that the name stays valid when other actions are removed. */
export interface MessageName {
  readonly action: number
  readonly to: number
  /** Counts that action's messages to that server. */
  readonly nth: number
  readonly method: string
}

export interface GraderMessage {
  readonly name: MessageName
  readonly from: number
  readonly to: number
  readonly method: string
  readonly json: string
  /** The parsed request. For a reply, the request that it responds to. */
  readonly rpc: StudentRpc
  /** The term in the message itself; 0 in an RPC that the paper does not have. */
  readonly term: number
  /** Undefined for a request. */
  readonly replyTo: GraderMessage | undefined
  /** A reply that grants or acknowledges. */
  readonly isAccepting: boolean
  /** The caller's callback, and the server instance that it belongs to. */
  readonly caller: { readonly instance: object; readonly onReply: (reply: unknown) => void } | undefined
  /** The grader has built it from two requests. Its reply is lost, because the leader would take it for the original's. */
  readonly isShortened?: true
  deliveries: number
}

/** The server crashes right after its first effect of this kind, or else at the end of the action. It restarts at once. */
export type CrashPoint = 'call' | 'reply' | 'store' | 'apply'

/** Each server has a clock of its own. Raft's safety must not depend on how the clocks relate. */
export type GraderStep =
  /** With `entriesOf`, the request carries the entries of that earlier request. */
  (
    | { readonly kind: 'deliver'; readonly message: MessageName; readonly entriesOf?: MessageName }
    /** `wake` runs the server's clock until it sends a request. `wait` only moves the clock to `atMs`. */
    | { readonly kind: 'wake' | 'wait' | 'submit' | 'snapshot' | 'restart'; readonly server: number }
  ) & {
    /** The server's clock runs to this time first. */
    readonly atMs?: number
    readonly crash?: CrashPoint
    /** If the step has no effect, a replay can leave it out, because the `atMs` of a later step runs the same timers. */
    readonly isSkippable?: boolean
  }

/** Tests of liveness. Each is carried out as many steps. */
export type LivenessTrial =
  /** These servers get a healthy network and clocks that run together. */
  | { readonly kind: 'settle'; readonly servers: readonly number[] }
  /** A server keeps receiving a message that must not hold back its election. */
  | { readonly kind: 'pester'; readonly message: MessageName }
  /** A leader receives a message without a newer term, and must remain the leader. */
  | { readonly kind: 'disturb'; readonly message: MessageName }

export type GraderAction<Kind = GraderStep | LivenessTrial> = Kind & { readonly id: number }

/** The distance between the ids of a scenario's actions. The steps of a `LivenessTrial` take the ids between. */
export const idSpacing = 10_000_000

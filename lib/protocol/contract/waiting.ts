/**
 * The public types of `waitFor` and `services.wait`, which wait for several goals at once. A goal is a state to reach, such as a
 * service that runs its current spec or a node that is drained. A slot is one replica of a service.
 */
import type { Call } from './call.js'
import type { Service } from './service-state.js'
import type { Goal, Progress } from './watch.js'

/**
 * Options of a call that is made of many calls. `signal` and `deadlineMs` end the call, and undo nothing. `requestId` has no
 * effect, because each step has its own. The exceptions are `stacks.rollback` and `stacks.remove`, whose retries apply once.
 */
export interface LongCall<Event> extends Call {
  /**
   * The time for the whole call, which may be more than an hour. By default each step has 10 s, a rollout is followed to its
   * end, and any other wait ends after a minute without progress.
   */
  readonly deadlineMs?: number | undefined
  /** Receives each event at once. An error that it throws is logged, and does not stop the call. */
  readonly onProgress?: ((event: Event) => void) | undefined
}

/** A goal with the name that events and outcomes give it. */
export interface NamedGoal {
  /** What events and errors call the goal. */
  readonly name: string
  /** What to wait for. */
  readonly goal: Goal
}

/** The result of waiting for one goal. */
export interface GoalOutcome extends NamedGoal {
  /** Why the goal failed. Undefined if it was reached. */
  readonly error: Error | undefined
  /** The slots that have a running task. */
  readonly running: number
  /** The number of slots. */
  readonly desired: number
  /** Names of tasks that should stop, but whose state is unknown because their nodes are down. */
  readonly away: readonly string[]
  /** For each slot that could not be scheduled, the reason. */
  readonly unplaced: readonly string[]
  /** How long the wait for this goal took, in milliseconds. */
  readonly tookMs: number
}

/** What has become of a changed service. */
export interface ServiceOutcome {
  /** The service as it was last read. */
  readonly service: Service
  /**
   * `under-way`: the call did not wait, or was aborted. `superseded`: another write has replaced this one. `canary`: a manual
   * canary waits for its promotion.
   */
  readonly state: 'converged' | 'under-way' | 'rolled-back' | 'paused' | 'canary' | 'superseded' | 'timed-out' | 'failed'
  /** The end of the wait, with its error if it failed. Undefined in the state `under-way`. */
  readonly waited: GoalOutcome | undefined
}

/** A message for the person who made the change. A `warning` needs attention, and a `note` explains what happens. */
export interface Remark {
  /** A `warning` may need action from you. A `note` is only information. */
  readonly type: 'note' | 'warning'
  /** The subject, by which a program can sort remarks. */
  readonly about:
    | 'files'
    | 'image'
    | 'names'
    | 'placement'
    | 'rollout'
    | 'level'
    | 'mode'
    | 'network'
    | 'stale'
    | 'prune'
    | 'handover'
    | 'volume'
    | 'removal'
  /** The remark, for a person to read. */
  readonly text: string
  /** Further lines. */
  readonly details?: readonly string[]
}

/** A call may wait several times. Each wait is a `waiting`, any number of `progress`, and a `waited`. */
export type WaitEvent =
  | { readonly type: 'waiting'; readonly goals: readonly NamedGoal[] }
  | { readonly type: 'progress'; readonly name: string; readonly progress: Progress }
  /** `open` are the goals that had not ended when the wait was aborted. */
  | { readonly type: 'waited'; readonly outcomes: readonly GoalOutcome[]; readonly open: readonly NamedGoal[] }
  /** Goals have failed permanently. `errors` has the most severe first, and the call will reject with that one. */
  | { readonly type: 'unmet'; readonly outcomes: readonly GoalOutcome[]; readonly errors: readonly Error[] }
  | Remark

/** What `services.wait` reports: progress, and after a failure the outcome of each service. */
export type ServiceWaitEvent =
  | WaitEvent
  /** The last event of a call that rejects. */
  | { readonly type: 'failed'; readonly error: unknown; readonly services: readonly ServiceOutcome[] }

/** Tells `services.wait` what kind of change it follows. */
export interface ServiceWaitOptions extends LongCall<ServiceWaitEvent> {
  /**
   * What was done to the services. A `scale` does not wait for a paused rollout, and a `restart` waits for the run of a scheduled
   * job. A `stop` waits until the tasks have ended. With `nothing`, the call waits for whatever rollout is under way.
   * Default: `scale` or `deploy`, as the last write shows.
   */
  readonly after?: 'deploy' | 'scale' | 'restart' | 'stop' | 'nothing' | undefined
}

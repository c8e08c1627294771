/**
 * The public types of `cluster.watch`, which streams changes to objects, and of `cluster.follow`, which reports progress towards
 * a goal, such as a service running its current spec. A slot is one replica of a service, and a task is one attempt to run it.
 */

import * as v from 'valibot'
import type { TaskReason } from '../../model/reasons/task.js'
import type { TaskState } from '../../model/tasks/task.js'
import type { WarningOptions } from '../../model/warning.js'
import type { StreamCursor } from './define.js'
import { defineMethod, returns } from './define.js'
import type { Network } from './networks.js'
import type { Node } from './nodes.js'
import type { Meta, Version } from './objects.js'
import { key } from './schemas.js'
import type { Service } from './service-state.js'
import type { Task } from './tasks.js'

/** The kinds of objects whose changes `watch` can yield. */
export type Kind = 'service' | 'task' | 'node' | 'network' | 'kv'

/** A key in a watch event. Keys store no dates, so both dates are the time of the change, also in `was`. */
export interface KeyObject extends Meta {
  /** The key's value. */
  readonly value?: Uint8Array
}

/**
 * A watch event, typed with only the fields that all objects share. `ChangeOf` has the full type of each kind.
 *
 * `version` is your position in the stream. A watch with `since: version` resumes at the next change, on any manager. One
 * command may change many objects. Its last change has the command's version, and its earlier changes have slightly lower,
 * fractional versions. For conditional writes, use `object.version`.
 */
export type Change =
  | {
      readonly type: 'set'
      readonly kind: Kind
      readonly version: Version
      readonly object: Meta
      readonly was: Meta | undefined
    }
  | { readonly type: 'removed'; readonly kind: Kind; readonly version: Version; readonly was: Meta }
  /** Nothing new, still connected; at least every 10 s while the cluster has a leader. */
  | { readonly type: 'mark'; readonly version: Version }
  /** The reader was too slow, or `since` is too old. List the objects again, then keep reading. */
  | { readonly type: 'resync'; readonly version: Version }

/** The type of `object` and `was` in a watch event of each kind. */
export interface WatchedObjects {
  /** A service, as `services.get` returns it. */
  readonly service: Service
  /** A task, as `tasks.get` returns it. */
  readonly task: Task
  /** A node, as `nodes.get` returns it. */
  readonly node: Node
  /** A network, as `networks.get` returns it. */
  readonly network: Network
  /** An entry of the key-value store. Its `id` is the key. */
  readonly kv: KeyObject
}

/** What a watch of the kinds `K` yields: a `Change` whose `object` and `was` narrow when you test its `kind`. */
export type ChangeOf<K extends Kind = Kind> =
  | (K extends Kind
      ?
          | {
              readonly type: 'set'
              readonly kind: K
              readonly version: Version
              readonly object: WatchedObjects[K]
              readonly was: WatchedObjects[K] | undefined
            }
          | { readonly type: 'removed'; readonly kind: K; readonly version: Version; readonly was: WatchedObjects[K] }
      : never)
  | Extract<Change, { readonly type: 'mark' | 'resync' }>

/** The kinds of objects that `watch` covers, and the version after which it begins. */
export interface WatchOptions {
  /** The kinds of object to watch. Default: all. */
  readonly kinds?: readonly Kind[] | undefined
  /**
   * Starts after this version, taken from a list or from the last handled event of a watch with the same kinds. No change is
   * skipped or repeated. If that is no longer possible, the watch yields `resync`. Default: start now.
   */
  readonly since?: Version | undefined
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined
}

/** How far a service is from running its spec, in total and for each slot. */
export interface Progress {
  /** The number of slots. */
  readonly desired: number
  /** The slots that have a running task. */
  readonly running: number
  /** `verifying`: the tasks run, and are watched for `monitorMs`. */
  readonly phase: 'rolling' | 'rolling-back' | 'verifying' | 'converged'
  /** What the rollout waits for, or why it rolls back. */
  readonly reason?: string
  /** Names a task that has crashed or cannot start, and the cause. The wait continues while the task is retried. */
  readonly startFailure?: string
  /** With `startFailure`, the last output of the first task that has crashed. */
  readonly crashOutput?: readonly string[]
  /** `startFailure` says more than the slots do, such as a working directory, or what to do. */
  readonly hasAdvice?: true
  /** The state of each slot, with its node and the reason for the state. */
  readonly slots: readonly {
    /** The slot's number. */
    readonly slot: number
    /** The observed state of its newest task. */
    readonly state: string
    /** The name of that task's node. */
    readonly node: string | undefined
    /** Why the task is in that state, in words. */
    readonly why: string
    /** The same as a code. */
    readonly reason?: TaskReason
    /** How the slot's previous task failed, while its replacement is not running yet. */
    readonly failure?: string
  }[]
  /** Tasks that should stop but whose processes may still run. Absent if there are none. */
  readonly ending?: readonly TaskRest[]
  /** Like `ending`, but on nodes that are down. Their state is unknown, and they are not waited for. Absent if there are none. */
  readonly away?: readonly TaskRest[]
}

/** A task that should stop but has not ended yet. */
export interface TaskRest {
  /** Task id. */
  readonly task: string
  /** The task's name, such as `web.1`. */
  readonly name: string
  /** Name of its node. */
  readonly node: string
  /** The state that was last reported. */
  readonly state: TaskState
  /** True if a drain has not told the task to stop, because it awaits its replacement or is a migration. */
  readonly isKept?: boolean
  /** Why its node cannot stop it, such as an engine that does not respond. */
  readonly obstacle?: string
}

/** What `follow` waits for. */
export type Goal =
  /**
   * Every slot of the service runs the current spec, and all obsolete tasks have ended. With `specVersion`, the goal fails with
   * ERR_SKEIN_VERSION_CONFLICT if another deploy supersedes that version.
   */
  | {
      readonly type: 'converged'
      readonly service: string
      readonly specVersion?: number | undefined
      /** While the rollout is paused, tasks of any version count. A scale waits like this. */
      readonly acceptsPause?: boolean | undefined
      /** For a scheduled job, waits for the run of `specVersion` and fails with it. A restart waits like this. */
      readonly awaitsRun?: boolean | undefined
      /** New tasks must run for the whole of `update.monitorMs`, even outside a rollout or with a short timeout. */
      readonly awaitsProof?: boolean | undefined
      /**
       * As in a stack deploy: a stop or a later deploy counts as success once the version has worked, and for a `bystander` at once.
       */
      readonly inRelease?: 'awaited' | 'bystander' | undefined
    }
  /** Every process of a removed service has ended. Pass the id, because a new service may reuse the name. */
  | { readonly type: 'removed'; readonly service: string }
  /** Every process of a stopped service has ended. The goal fails if a task's node is offline, or the service is started. */
  | { readonly type: 'stopped'; readonly service: string }
  /** Every process on a drained node has ended. */
  | { readonly type: 'drained'; readonly node: string }

/** How long to follow a goal, and how long tasks must run before it counts as reached. */
export interface FollowOptions extends WarningOptions {
  /** Ends the wait with ERR_SKEIN_ABORTED. The change goes on. */
  readonly signal?: AbortSignal | undefined
  /** The timeout for each goal. Default: none during a rollout; otherwise a minute without progress. */
  readonly deadlineMs?: number | undefined
  /**
   * How long tasks must have run before a service counts as converged, in milliseconds. Default: the service's
   * `update.monitorMs`; without one, 5,000 or a third of the timeout, whichever is less. The shorter time
   * applies to a rollout only if the rollout has not ended just before the timeout.
   */
  readonly monitorMs?: number | undefined
}

/** An update on one goal. Each goal ends with exactly one `reached` or `failed`. */
export type Followed =
  | { readonly goal: Goal; readonly state: 'under way' | 'reached'; readonly progress: Progress }
  /** `progress` is the last that was seen, if any. */
  | { readonly goal: Goal; readonly state: 'failed'; readonly error: Error; readonly progress: Progress | undefined }

/** Remembers the last version received, so that a broken watch can resume there on any manager. */
function versionCursor<Params extends { readonly since?: Version }>(params: Params): StreamCursor<Params, Change> {
  let { since } = params
  return {
    request: () => (since === undefined ? params : { ...params, since }),
    isExact: () => since !== undefined,
    isNew({ version }) {
      since = version
      return true
    },
  }
}

/**
 * Any manager serves a watch from its own state (`servedBy`), to any peer or client (`access`) and any access key (`keyRole`).
 * @internal
 */
export const watchMethods = {
  watch: defineMethod({
    params: v.strictObject({
      kinds: v.optional(v.array(v.picklist(['service', 'task', 'node', 'network', 'kv']))),
      prefix: v.optional(key),
      // The version is fractional for a change that is not the last of its command.
      since: v.optional(v.pipe(v.number(), v.finite(), v.minValue(0))),
    }),
    result: returns<Change>(),
    effect: 'stream',
    servedBy: 'manager',
    access: 'everybody',
    keyRole: 'any',
    lane: 'watches',
    cursor: versionCursor,
  }),
}

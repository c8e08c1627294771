/**
 * The public types of a stack's history, and the RPC declarations that record deploys in it and order concurrent ones. A release
 * is the whole stack as one deploy or rollback left it. See docs/guides/releases.md, and `define.ts` for the fields of a
 * declaration.
 *
 * A deploy makes these calls in order:
 * 1. `releases.enter` takes its place among concurrent deploys, before it reads the files.
 * 2. `releases.begin` opens a release, unless nothing has changed.
 * 3. `releases.report` records each stage of that release, and its outcome.
 * 4. `releases.leave` checks that no other deploy has written meanwhile, or records a success without changes.
 */

import * as v from 'valibot'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { Note } from '../../model/stacks/note.js'
import { type DefinitionKind, messageLengthMax, type ReleaseOutcome, releaseStages } from '../../model/stacks/release.js'
import { defineMethod, returns } from './define.js'
import type { List } from './objects.js'
import { count, shortText, spec } from './schemas.js'

/** One change of one object, by its name in the cluster. */
export interface StackChange {
  /** The kind of object that changes. */
  readonly kind: 'service' | 'network' | 'secret' | 'config'
  /** What happens to the object. */
  readonly action: 'create' | 'update' | 'remove'
  /** The object's name in the cluster. */
  readonly name: string
  /** In a plan, the subnet that a new routed network would get. */
  readonly subnet?: string
}

/** A whole stack as one deploy or rollback left it. It shows no values of variables. */
export interface StackRelease {
  /** The stack's name. */
  readonly stack: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** Counts the stack's releases from 1. Pass it to `stacks.rollback` as `to`. */
  readonly number: number
  /** When the deploy began to write. */
  readonly at: Date
  /** The caller that deployed, named as in events. */
  readonly by?: string
  /**
   * `succeeded`: its specs have worked, however its call ended. `interrupted`: the deploy ended before it had written everything.
   * `superseded`: another change came before the outcome was known.
   */
  readonly outcome: ReleaseOutcome
  /** Why the release did not succeed. */
  readonly reason?: string
  /** What the deploy warned of, except the notes about its files. */
  readonly warnings?: readonly Note[]
  /** The `message` of its deploy or rollback. */
  readonly message?: string
  /** For a rollback, the release that it restores. */
  readonly rollbackTo?: number
  /** For a deploy of selected services, their names. Its outcome covers only them. */
  readonly selection?: readonly string[]
  /** The stack ran before it had a history. This release is what the first recorded deploy found, and has that deploy's time. */
  readonly isFound?: boolean
  /** The mode of its services. Absent for `swarm`. */
  readonly mode?: 'compose'
  /** Compose's name for the project, if the files were read by Compose's rules. */
  readonly project?: string
  /** The services that changed, and the networks, secrets and configs that were created for them. */
  readonly changes: readonly StackChange[]
  /** The services that a rollback to it leaves, each with its pinned image if it runs containers. */
  readonly services: readonly { readonly name: string; readonly image?: string }[]
  /** The names of the secrets that the services use. */
  readonly secrets: readonly string[]
  /** The names of the configs that the services use. */
  readonly configs: readonly string[]
  /** The names of the networks that the services are on. */
  readonly networks: readonly string[]
}

/** @internal What a rollback restores. */
export interface RollbackTarget {
  readonly number: number
  readonly isNewest: boolean
  /** The number of the newest release, if that has succeeded. */
  readonly succeeded?: number
  /** The release ended before it had written all its changes. */
  readonly isPartial?: boolean
  readonly specs: readonly ServiceSpec[]
  /** The jobs and one-time services that the rollback writes without running them. */
  readonly skipped?: readonly string[]
  /** The services whose scale this or a later release has stated. */
  readonly scaled: readonly string[]
  /** What was removed since, and created again under its name. */
  readonly namesakes: readonly { readonly kind: DefinitionKind; readonly name: string }[]
}

const stack = shortText
/** No deploy comes near this. It bounds what a caller can store with a release. */
const scaledMax = 10_000

/** @internal */
export const releaseMethods = {
  'stacks.history': defineMethod({
    params: v.strictObject({ stack }),
    result: returns<List<StackRelease>>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    isList: true,
  }),
  'releases.target': defineMethod({
    params: v.strictObject({ stack, to: v.optional(count), revertAccessRules: v.optional(v.boolean()) }),
    result: returns<RollbackTarget>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Returns the deploy's `place`, the number that orders it among concurrent deploys. */
  'releases.enter': defineMethod({
    params: v.strictObject({}),
    audit: 'refusals',
    result: returns<number>(),
    target: [],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Ends a deploy. Refused if another has written after `since`. With `isUnchanged`, supersedes the deploys that began earlier. */
  'releases.leave': defineMethod({
    params: v.strictObject({ stack, place: count, since: count, isUnchanged: v.boolean() }),
    audit: 'refusals',
    target: ['stack'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /**
   * Opens a release, and returns its id and number. Waits while another deploy of the stack writes. Refused if one has written
   * after the store version `since`.
   */
  'releases.begin': defineMethod({
    params: v.strictObject({
      stack,
      since: count,
      place: v.optional(count),
      scaled: v.pipe(v.array(v.pipe(v.string(), v.maxLength(63))), v.maxLength(scaledMax)),
      rollbackTo: v.optional(count),
      /** Identifies the call of a rollback, so that its retry finds this release. */
      request: v.optional(shortText),
      message: v.optional(v.pipe(v.string(), v.maxLength(messageLengthMax))),
      /** The services of a partial deploy. */
      selection: v.optional(v.pipe(v.array(v.pipe(v.string(), v.maxLength(63))), v.maxLength(scaledMax))),
      /** The files have a service outside the selection that is not deployed. */
      lacksServices: v.optional(v.boolean()),
      /** For the quotas of a namespace: the specs that the deploy will write, and the services that it will prune. */
      services: v.optional(v.array(spec)),
      removed: v.optional(v.array(shortText)),
    }),
    result: returns<{ readonly id: string; readonly number: number }>(),
    target: ['stack'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /**
   * Records a release's outcome and stage: 'writing' (other deploys wait), 'partial' (more is still to be written) or 'written'.
   */
  'releases.report': defineMethod({
    params: v.strictObject({
      stack,
      id: shortText,
      place: v.optional(count),
      stage: v.picklist(releaseStages),
      outcome: v.optional(v.picklist(['succeeded', 'failed', 'interrupted', 'superseded'])),
      reason: v.optional(v.pipe(v.string(), v.maxLength(512))),
      /** The code of the error. */
      code: v.optional(shortText),
    }),
    audit: 'refusals',
    /** With `place`, the release's number. It changes when the release resumes after another that wrote nothing. */
    result: returns<number | null>(),
    target: ['stack'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'releases.forget': defineMethod({
    params: v.strictObject({ stack }),
    target: ['stack'],
    access: 'operators',
    keyRole: 'deployer',
  }),
}

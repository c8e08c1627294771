/**
 * The RPC declarations by which a client stages and submits a release (one deploy of a stack), and then follows it while the
 * leader executes it. `place` is the deploy's position in the order of deploys, from `releases.enter`. `define.ts` explains the
 * fields of a declaration.
 */

import * as v from 'valibot'
import type { Release } from '../../model/stacks/release.js'
import { builtImagesMax, type ReleaseIntent, type RunProgress, serviceActions } from '../../model/stacks/release-run.js'
import { defineMethod, returns } from './define.js'
import { count, shortText, spec } from './schemas.js'
import type { Service } from './service-state.js'

/**
 * The state of a release, for clients that follow its progress.
 * @internal
 */
export interface ReleaseReading
  extends Pick<Release, 'id' | 'number' | 'outcome' | 'reason' | 'code' | 'warnings' | 'changes' | 'rollbackTo'> {
  readonly isNewest: boolean
  /** Absent until the release is submitted, and for a release that its client executes. */
  readonly run?: RunProgress & { readonly intent: ReleaseIntent<unknown> }
  /** The present state of the services that are written or unchanged. */
  readonly services: readonly Service[]
  readonly stale: boolean
}

/** @internal What the cluster remembers of earlier calls about a stack. */
export interface StackRecall {
  /** A first deploy has begun, and has written nothing yet. */
  readonly isAnnounced: boolean
  /** A removal had the request id of this call. `overtaken`: the stack was deployed again since. */
  readonly removal?: 'begun' | 'overtaken'
  /** The release that was opened with `request`. */
  readonly rollback?: { readonly id: string; readonly to: number; readonly isSubmitted: boolean }
}

const stack = shortText
/** The caller needs a manager's credentials (`access`), or an access key with at least the role `deployer`. */
const deployers = { access: 'operators', keyRole: 'deployer' } as const
const write = { ...deployers, result: returns<null>(), effect: 'write', target: ['stack'] } as const
/** A service's state as the client saw it. */
const seen = v.strictObject({ id: shortText, version: count, specVersion: count, isRolling: v.boolean() })

const note = v.strictObject({
  path: v.string(),
  line: count,
  why: v.string(),
  file: v.exactOptional(v.string()),
  about: v.exactOptional(shortText),
})

/**
 * With `audit: 'refusals'`, only denied calls are audited. A read with `stale: 'marked'` works without a quorum, flagged as
 * stale.
 * @internal
 */
export const releaseRunMethods = {
  /** Makes a stack known before its first build, so that it can be removed meanwhile. */
  'releases.announce': defineMethod({ ...write, params: v.strictObject({ stack, place: count }), audit: 'refusals' }),
  /** Stores service specs with the release `id`, ahead of `releases.submit`. */
  'releases.stage': defineMethod({
    ...write,
    params: v.strictObject({ stack, id: shortText, specs: v.array(spec) }),
    audit: 'refusals',
  }),
  /** Supersedes earlier deploys. From here on the leader completes the release. Each of its steps is audited. */
  'releases.submit': defineMethod({
    ...write,
    params: v.strictObject({
      stack,
      id: shortText,
      place: count,
      /** The final specs that are not staged yet. */
      specs: v.array(spec),
      services: v.array(
        v.strictObject({
          name: shortText,
          action: v.picklist(serviceActions),
          seen: v.optional(seen),
          starts: v.optional(v.literal(true)),
        }),
      ),
      isDetached: v.boolean(),
      revertAccessRules: v.optional(v.boolean()),
      withinMs: v.optional(count),
      builtImages: v.optional(v.pipe(v.array(v.pipe(v.string(), v.maxLength(1_000))), v.maxLength(builtImagesMax))),
    }),
    audit: 'refusals',
  }),
  /** Stores the warnings of a deploy, for the clients that follow it and for the history. */
  'releases.warn': defineMethod({
    ...write,
    params: v.strictObject({ stack, id: shortText, warnings: v.array(note), omitted: count }),
    audit: 'refusals',
  }),
  'releases.cancel': defineMethod({ ...write, params: v.strictObject({ stack, id: shortText }) }),
  /** `release` is an id or a number, by default the newest. With `from`, waits briefly until that many steps are finished. */
  'releases.read': defineMethod({
    ...deployers,
    params: v.strictObject({ stack, release: v.optional(v.union([shortText, count])), from: v.optional(count) }),
    result: returns<ReleaseReading>(),
    effect: 'read',
    stale: 'marked',
  }),
  'releases.recall': defineMethod({
    ...deployers,
    params: v.strictObject({ stack, request: v.optional(shortText) }),
    result: returns<StackRecall>(),
    effect: 'read',
  }),
}

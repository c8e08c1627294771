/**
 * The public types and RPC declarations for previewing, pausing, promoting and rolling back a service's rolling updates
 * (rollouts), and for rebalancing its tasks. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { ServiceRef } from '../../model/service-ref.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { RebalancePlan } from '../../model/tasks/rebalance.js'
import type { DrainedService, FieldChange, ServicePlan } from '../../model/tasks/service-plan.js'
import type { Call, WaitingCall } from './call.js'
import { defineMethod, returns } from './define.js'
import { byRef, count, ref, shortText, spec } from './schemas.js'
import type { Service } from './service-state.js'

/** The current version of a service, or an earlier version that a rollback can restore. */
export interface ServiceVersion {
  /** Pass it to `services.rollback` as `to`. */
  readonly specVersion: number
  /** True for the version that the service has now. */
  readonly isCurrent: boolean
  /**
   * Absent for the current version. `unproven`: the version was replaced before it had run for `update.monitorMs` in every
   * replica.
   */
  readonly verdict?: 'good' | 'failed' | 'unproven'
  /** When another version took its place. */
  readonly replacedAt?: Date
  /** The version's image, if it runs containers. */
  readonly image?: string
  /** The version's command. */
  readonly command: readonly string[]
  /** Names of the secrets that the version needs. */
  readonly secrets: readonly string[]
  /** Names of the configs that the version needs. */
  readonly configs: readonly string[]
  /** With the option `changes`: how the version differs from the kept version before it. Absent for the oldest. */
  readonly changes?: readonly FieldChange[]
  /** With the option `changes`: what a rollback to the version would change now. Absent for the current version. */
  readonly changesOnRollback?: readonly FieldChange[]
  /**
   * With the option `changes`: a line for each access rule of a route that this rollback would remove or change. Absent if none.
   */
  readonly warningsOnRollback?: readonly string[]
  /** Set if the response came from a manager without quorum. */
  readonly stale?: boolean
}

/** The methods of `cluster.services` that plan, control and roll back rolling updates. */
export interface ServiceRollouts {
  /**
   * Restores a kept version, with its secrets and configs. `to` is a `specVersion` from `versions`. Default: the last
   * good version that differs from the current spec. Settings that were changed apart from a version stay.
   * The result has the replaced spec in `previous`, and access rules that were removed in `rollout.warnings`.
   * Routes keep their access rules, unless `revertAccessRules` is set.
   * @throws ERR_SKEIN_PRECONDITION without an earlier version, or without `to` straight after an automatic rollback;
   * ERR_SKEIN_INVALID_OPTION if `to` is not kept
   */
  rollback(
    ref: ServiceRef,
    o?: WaitingCall & { readonly to?: number | undefined; readonly revertAccessRules?: boolean | undefined },
  ): Promise<Service>
  /** The current version and the kept versions, newest first. `changes` adds their differences, without secret values. */
  versions(ref: ServiceRef, o?: Call & { readonly changes?: boolean | undefined }): Promise<readonly ServiceVersion[]>
  /**
   * Pauses a rolling update, so that no further task is replaced until `resumeRollout`.
   * @throws ERR_SKEIN_PRECONDITION if the rollout has ended
   */
  pauseRollout(ref: ServiceRef, o?: Call): Promise<Service>
  /**
   * Continues a paused rollout, and tries its failed replicas again.
   * @throws ERR_SKEIN_PRECONDITION if the rollout has ended
   */
  resumeRollout(ref: ServiceRef, o?: WaitingCall): Promise<Service>
  /**
   * Lets a canary's version replace the other tasks. Promoting twice changes nothing.
   * @throws ERR_SKEIN_PRECONDITION if the last rollout had no canary, or was rolled back
   */
  promoteRollout(ref: ServiceRef, o?: WaitingCall): Promise<Service>
  /**
   * Fails an unfinished update, with or without a canary, and restores the last good version.
   * @throws ERR_SKEIN_PRECONDITION if no update is unfinished, or if no version was good
   */
  abortRollout(ref: ServiceRef, o?: WaitingCall): Promise<Service>
  /** Previews what creating or updating the service named `spec.name` would do. Changes nothing. */
  plan(spec: ServiceSpec, o?: Call): Promise<ServicePlan>
  /**
   * Plans several changes, each on the result of the earlier ones. Missing secrets, configs and networks are assumed.
   * A namespace's quotas limit the end state, without the services that `removed` names.
   */
  planAll(
    specs: readonly ServiceSpec[],
    o?: Call & { readonly removed?: readonly ServiceRef[] | undefined },
  ): Promise<readonly ServicePlan[]>
  /**
   * Moves the fewest running tasks that spread the service evenly again, replacements first. Resolves with the planned moves,
   * with `wait: true` once the rebalance has ended. Tasks with data or ports on their nodes stay.
   * @throws ERR_SKEIN_PRECONDITION during a rollout, while tasks start or stop, or if the budget allows no move
   * @throws ERR_SKEIN_NOT_CONVERGED with `wait`, if a move fails or the deadline passes
   * @example
   * const { count } = await cluster.services.rebalance('web', { wait: true })
   */
  rebalance(ref: ServiceRef, o?: WaitingCall): Promise<RebalancePlan>
  /** Previews what `rebalance` would do. Changes nothing. */
  planRebalance(ref: ServiceRef, o?: Call): Promise<RebalancePlan>
  /**
   * Creates or updates a service as `plan` has previewed it.
   * @throws ERR_SKEIN_VERSION_CONFLICT, ERR_SKEIN_ALREADY_EXISTS if the service was written since
   */
  apply(plan: Pick<ServicePlan, 'spec' | 'version'>, o?: WaitingCall): Promise<Service>
}

/**
 * `ref` is a name, an id or an id prefix.
 * @internal
 */
export const rolloutMethods = {
  'rollouts.rollback': defineMethod({
    params: v.strictObject({ ref, to: v.optional(count), revertAccessRules: v.optional(v.boolean()) }),
    result: returns<Service>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'rollouts.steer': defineMethod({
    params: v.strictObject({ ref, action: v.picklist(['pause', 'resume']) }),
    result: returns<Service>(),
    target: ['ref', 'action'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'rollouts.decide': defineMethod({
    params: v.strictObject({ ref, action: v.picklist(['promote', 'abort']) }),
    result: returns<Service>(),
    target: ['ref', 'action'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.rebalance': defineMethod({
    params: byRef,
    result: returns<RebalancePlan>(),
    target: ['ref'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  'services.planRebalance': defineMethod({
    params: byRef,
    result: returns<RebalancePlan>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'viewer',
  }),
  'rollouts.versions': defineMethod({
    params: v.strictObject({ ref, changes: v.optional(v.boolean()) }),
    result: returns<{ readonly items: readonly ServiceVersion[]; readonly stale?: boolean }>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'nodes.planDrain': defineMethod({
    params: byRef,
    result: returns<{ readonly items: readonly DrainedService[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  /** `missing` says whether secrets, configs and networks that do not exist fail the plan, or are assumed to exist. */
  'rollouts.plan': defineMethod({
    params: v.strictObject({
      specs: v.array(spec),
      missing: v.picklist(['refuse', 'assume']),
      removed: v.optional(v.array(shortText)),
      /** Plans the specs as one release. `unbuilt` are changed services whose images do not exist yet. */
      release: v.optional(v.strictObject({ pruned: v.array(shortText), unbuilt: v.array(spec) })),
    }),
    result: returns<{ readonly items: readonly ServicePlan[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
}

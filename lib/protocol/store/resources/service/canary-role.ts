/** Determines which versions of a service are canaries, and so get only a share of the requests, or none. Pure. */

import type { Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { openCanaryOf } from '../../../../model/tasks/canary.js'
import { hasEnded } from '../../../../model/tasks/rollout.js'
import type { StoreView } from '../../view.js'

/** `abandoned`: the canary has failed, or was aborted or superseded. Undefined for an ordinary version. */
export function canaryRoleOf(view: StoreView, service: Service, specVersion: number): 'current' | 'abandoned' | undefined {
  const { id, rollout } = service
  if (rollout === undefined) return undefined
  // The canaries are this rollout's versions from `fromVersion` on, and earlier rollouts' canaries that were never promoted.
  const isCovered = rollout.canary !== undefined && specVersion >= rollout.canary.fromVersion
  if (!isCovered && !rollout.formerCanaries?.includes(specVersion)) return undefined
  const [own, current] = [view.spec(id, specVersion), view.spec(id, service.specVersion)]
  // An older version counts as current if its tasks can keep running under the current spec.
  const isCurrent = specVersion >= rollout.specVersion || (own && current && haveSameProgram(own, current))
  // No canary awaits promotion. Outdated canaries stay abandoned until the rollout has ended.
  if (openCanaryOf(service) === undefined) return isCurrent || hasEnded(rollout) ? undefined : 'abandoned'
  const hasFailed = rollout.phase === 'paused' && !rollout.isPausedByRequest
  return isCurrent && !hasFailed ? 'current' : 'abandoned'
}

/**
 * The canary versions that still have tasks, which the next rollout must remember. Versions from `fromVersion` on are left out,
 * because that rollout's own canary record covers them.
 */
export function formerCanariesOf(view: StoreView, was: Service, fromVersion = Number.POSITIVE_INFINITY): readonly number[] {
  // `cohorts` has an entry for each spec version with unfinished tasks.
  return [...view.taskCounts(was.id).cohorts.keys()]
    .filter((specVersion) => specVersion < fromVersion && canaryRoleOf(view, was, specVersion) !== undefined)
    .sort((a, b) => a - b)
}

/**
 * Finds the earlier spec versions of a service whose tasks still receive requests, or may do so again without another write.
 * Proxies keep enforcing the access rules of those versions' routes. Pure.
 */

import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { hasEnded, lastGood } from '../../../../model/tasks/rollout.js'
import type { StoreView } from '../../view.js'

export interface EarlierVersion {
  /** The last spec version under which these tasks were current. Its spec has their latest routes. */
  readonly version: number
  readonly spec: ResolvedServiceSpec
  /** The spec versions that its tasks were made from. */
  readonly taskVersions: readonly number[]
}

/**
 * Newest first. Tasks that can keep running under the current spec count as current, so a change of their routes applies at once.
 */
export function earlierVersions(view: StoreView, service: Service): readonly EarlierVersion[] {
  // `kept` lists the versions that are retained for rollbacks.
  const { id, specVersion, kept = [] } = service
  const live = liveVersions(view, service)
  const known = [...new Set([specVersion, ...live, ...kept.map((each) => each.specVersion)])].sort((a, b) => b - a)
  const found = new Map<number, EarlierVersion>()
  for (const own of live) {
    const made = view.spec(id, own)
    if (made === undefined || own === specVersion) continue
    // Group each running version under the newest version whose spec would not replace its tasks.
    for (const version of known) {
      const spec = view.spec(id, version)
      if (spec === undefined || !haveSameProgram(spec, made)) continue
      if (version !== specVersion)
        found.set(version, { version, spec, taskVersions: [...(found.get(version)?.taskVersions ?? []), own] })
      break
    }
  }
  return [...found.values()].sort((a, b) => b.version - a.version)
}

/**
 * The spec versions with tasks that should run, in ascending order. Until a rollout ends, this includes the last version that ran
 * healthy, which can start again even if none of its tasks is left.
 */
export function liveVersions(view: StoreView, { id, rollout, kept }: Service): readonly number[] {
  const good = hasEnded(rollout) ? undefined : lastGood(kept)
  const versions = new Set(good && [good.specVersion])
  // `cohorts` counts the unfinished tasks by spec version, and `shares` splits those counts by node.
  for (const [version, { shares }] of view.taskCounts(id).cohorts)
    if ([...shares.values()].some(({ meantToRun }) => meantToRun > 0)) versions.add(version)
  return [...versions].sort((a, b) => a - b)
}

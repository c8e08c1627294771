/** Judges the newest release of a stack from its services, because its deploy may not have waited for them. Pure. */

import { presentService } from '../../control/manager/api/present/present.js'
import { clipped } from '../../model/event.js'
import { isClaimed, type Release, type ReleasedService, type ReleaseOutcome } from '../../model/stacks/release.js'
import { nextStep } from '../../model/stacks/release-run.js'
import { isProven, isReverted, isUnderWay } from '../../model/tasks/rollout.js'
import { verdictOnReplaced } from '../../protocol/store/nouns/service/version-verdict.js'
import type { View } from '../../protocol/store/view.js'

export type ReleaseVerdict = Pick<Release, 'outcome' | 'reason'>

/** The release's outcome as of now. A release that has failed succeeds after all if its services recover. */
export function verdictOn(view: View, release: Release, nowMs: number): ReleaseVerdict {
  if (nextStep(release.run)) return { outcome: 'under-way', reason: '' }
  return judge(view, release, nowMs, 'open')
}

/** The outcome that stays on record when the next release begins. */
export function lastVerdictOn(view: View, release: Release, nowMs: number): ReleaseVerdict {
  const verdict = judge(view, release, nowMs, 'closing')
  return verdict.outcome === 'under-way' ? { outcome: 'superseded', reason: '' } : verdict
}

/** The verdict on services that have no history, as after an upgrade. */
export function verdictOnFound(view: View, services: readonly Judged[], nowMs: number): ReleaseVerdict {
  const hasFailed = services.some((each) => stateOf(view, each, nowMs, 'closing') === 'failed')
  return { outcome: hasFailed ? 'failed' : 'succeeded', reason: '' }
}

/** `closing` counts a healthy service as good before its trial is over, as the rollback of a service does. */
type Moment = 'open' | 'closing' | 'after-failure'
type Judged = Pick<ReleasedService, 'id' | 'specVersion'>

function judge(view: View, release: Release, nowMs: number, moment: Moment): ReleaseVerdict {
  const { outcome, reason, stage, services } = release
  if (outcome === 'succeeded' || (stage !== 'written' && outcome !== 'under-way')) return { outcome, reason }
  if (stage === 'writing') return { outcome: isClaimed(release, nowMs) ? 'under-way' : 'interrupted', reason }
  const states = services.map((each) => stateOf(view, each, nowMs, outcome === 'failed' ? 'after-failure' : moment))
  if (stage === 'written' && states.every((state) => state === 'succeeded')) return { outcome: 'succeeded', reason: '' }
  if (outcome === 'failed') return { outcome, reason }
  const [failed, ...others] = services.filter((_, at) => states[at] === 'failed')
  if (failed !== undefined) {
    const why = whyFailed(view, failed)
    const words = `${failed.name} has failed${others.length > 0 ? ', and others' : ''}`
    return { outcome: 'failed', reason: clipped(why ? `${words}: ${why}` : words) }
  }
  return { outcome: states.includes('superseded') ? 'superseded' : 'under-way', reason: '' }
}

/** Undefined once a later rollout has replaced the record of the failure. */
function whyFailed(view: View, { id, specVersion }: Judged): string | undefined {
  const service = view.service(id)
  if (service === undefined) return undefined
  const { rollout, why } = presentService(view, service)
  if (rollout === undefined || rollout.specVersion <= specVersion) return why ?? rollout?.reason
  return rollout.rollback?.from === specVersion ? rollout.reason : undefined
}

function stateOf(view: View, { id, specVersion }: Judged, nowMs: number, moment: Moment): ReleaseOutcome {
  const service = view.service(id)
  if (service === undefined) return 'superseded'
  if ((service.rollout?.specVersion ?? 0) > specVersion) {
    const { verdict } = service.kept?.find((kept) => kept.specVersion >= specVersion) ?? {}
    return verdict === 'good' ? 'succeeded' : verdict === 'failed' ? 'failed' : 'superseded'
  }
  const { job, gate, rollout, desired, running } = presentService(view, service)
  if (service.spec.mode?.schedule !== undefined || job?.state === 'succeeded') return 'succeeded'
  // Otherwise the next rollback would pass over this release, and return to the one that it has replaced.
  if (job?.state === 'failed' && isReverted(service)) return 'succeeded'
  if (job?.state === 'failed' || gate?.state === 'failed') return 'failed'
  if (job === undefined && desired === 0) return 'succeeded'
  if (job !== undefined || isUnderWay(rollout) || service.rollout?.isPausedByRequest) return 'under-way'
  const verdict = verdictOnReplaced(view, service, nowMs)
  if (verdict === 'failed' || rollout?.phase === 'paused') return 'failed'
  const isGood = moment === 'closing' ? verdict === 'good' : isProven(service) && (moment === 'open' || running >= desired)
  return isGood ? 'succeeded' : 'under-way'
}

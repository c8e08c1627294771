/**
 * Decides on the leader that a release (one deploy of a stack) has failed or was superseded, and stores that. Success is never
 * decided here: the store derives it from the release's marks.
 */

import type { ErrorCode } from '../../base/errors.js'
import { presentService } from '../../control/manager/api/present/present.js'
import { type ControllerLoop, controllerLoop } from '../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { supports } from '../../model/capabilities.js'
import { truncateEventText } from '../../model/event.js'
import type { Service } from '../../model/spec/service.js'
import {
  awaitedServicesOf,
  isClaimed,
  isWritten,
  type Release,
  type ReleasedService,
  type ReleaseOutcome,
} from '../../model/stacks/release.js'
import { nextStep } from '../../model/stacks/release-run.js'
import { isUnderWay } from '../../model/tasks/rollout.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { servicesOfStack } from '../../protocol/store/resources/release/capture.js'
import { hasVersion } from '../../protocol/store/resources/release/marks.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import { verdictOnReplaced } from '../../protocol/store/resources/service/version-verdict.js'
import type { StoreView } from '../../protocol/store/view.js'
import * as unmarked from './legacy/release-result.js'

type ReleaseResult = Pick<Release, 'outcome' | 'reason' | 'code'>

const underWay: ReleaseResult = { outcome: 'under-way', reason: '' }
/** Several changes of tasks share one round. */
const gatherMs = 250

export function releaseOutcomeController(deps: FeatureDeps): ControllerLoop {
  const { store } = deps
  return controllerLoop(deps, {
    name: 'verdicts',
    gatherMs,
    subscribe: (wake) => [store.onWrite(['release', 'service', 'task'], () => wake())],
    async round({ view, submit }) {
      for (const release of [...view.releases()].filter((each) => each.outcome !== 'succeeded' && isWritten(each))) {
        const verdict = evaluateRelease(store.view(), release, store.time.peek())
        const ref = { stack: release.stack, id: release.id, ...inNamespace(release.namespace) }
        const isNews = recordsMarks(view)
          ? release.outcome === 'under-way' && release.stage !== 'writing'
          : verdict.outcome === 'succeeded'
        if (isNews && verdict.outcome !== 'under-way') await submit([{ op: 'release.report', ...ref, stage: 'written', verdict }])
      }
    },
  })
}

/** The stored outcome, or the one that is about to be stored. */
export function evaluateRelease(view: StoreView, release: Release, nowMs: number): ReleaseResult {
  if (!recordsMarks(view)) return unmarked.evaluateRelease(view, release, nowMs)
  if (view.releasesOf(release).at(-1)?.id !== release.id) return storedResult(release)
  return nextStep(release.run) ? underWay : resultOf(view, release, nowMs)
}

/** What stays on record when the next release begins, or the stack is removed, unless the marks show a success by then. */
export function finalResult(view: StoreView, of: StackIdentity, nowMs: number): ReleaseResult & Pick<Release, 'isRestorable'> {
  const newest = view.releasesOf(of).at(-1)
  if (newest === undefined) {
    // The services have no history. Their marks will say whether a rollback may return to them.
    const hasFailed = servicesOfStack(view, of).some((each) => currentFailureOf(view, each.id, nowMs))
    return { outcome: hasFailed ? 'failed' : 'succeeded', reason: '' }
  }
  if (!recordsMarks(view)) return unmarked.finalReleaseResult(view, newest, nowMs)
  const result = resultOf(view, newest, nowMs)
  return result.outcome === 'under-way' ? { outcome: 'superseded', reason: '' } : result
}

/**
 * Whether to pass on the outcome with which a wait for the release has ended. A failure needs the leader's agreement, and gives
 * the history the text of the error. A success only makes the store judge the services now.
 */
export function confirmsOutcome(view: StoreView, release: Release, outcome: ReleaseOutcome, nowMs: number): boolean {
  if (!recordsMarks(view)) return unmarked.confirmsOutcome(view, release, outcome, nowMs)
  // Only the one who executes the steps knows why they were not finished.
  if (outcome === 'succeeded' || release.run === undefined || !isWritten(release)) return true
  return view.releasesOf(release).at(-1)?.id === release.id && setbackOf(view, release, nowMs).outcome === outcome
}

/** What a partial deploy records about the services that it leaves out. Marks say by themselves whether those have worked. */
export function soundnessOf(view: StoreView, rest: readonly Service[], isWhole: boolean, nowMs: number) {
  return isWhole && !recordsMarks(view) ? unmarked.soundnessOf(view, rest, nowMs) : { isSound: isWhole }
}

function recordsMarks({ cluster }: StoreView): boolean {
  return supports(cluster, 'releaseMarks')
}

function storedResult({ outcome, reason, code }: Release): ReleaseResult {
  return { outcome, reason, ...(outcome === 'failed' && code !== undefined && { code }) }
}

function resultOf(view: StoreView, release: Release, nowMs: number): ReleaseResult {
  if (release.outcome !== 'under-way') return storedResult(release)
  // A deploy that is writing keeps renewing a claim on the stack. If that has expired, the deploy was interrupted.
  if (release.stage === 'writing') return isClaimed(release, nowMs) ? underWay : { outcome: 'interrupted', reason: '' }
  return setbackOf(view, release, nowMs)
}

/** What has happened to the services that have not worked yet. */
function setbackOf(view: StoreView, release: Release, nowMs: number): ReleaseResult {
  const setbacks = awaitedServicesOf(release).flatMap((entry) => setbackOfService(view, release, entry, nowMs) ?? [])
  const [failed, ...others] = setbacks.filter((each) => each !== 'superseded')
  if (failed === undefined) return setbacks.length > 0 ? { outcome: 'superseded', reason: '' } : underWay
  const message = `${failed.name} has failed${others.length > 0 ? ', and others' : ''}`
  return { outcome: 'failed', reason: truncateEventText(failed.why ? `${message}: ${failed.why}` : message), code: failed.code }
}

/** `code` is that with which a wait for the service rejects. */
type Failure = { readonly name: string; readonly why?: string | undefined; readonly code: ErrorCode }

function setbackOfService(
  view: StoreView,
  release: Release,
  entry: ReleasedService,
  nowMs: number,
): Failure | 'superseded' | undefined {
  const [service, spec] = [view.service(entry.id), view.releasedSpec(release, entry.digest)]
  if (service === undefined || spec === undefined) return 'superseded'
  if (hasVersion(service, spec, entry)) return currentFailureOf(view, service.id, nowMs)
  const { verdict } = service.kept?.find(({ specVersion }) => specVersion >= entry.specVersion) ?? {}
  const why = service.rollout?.rollback?.failure
  return (why ?? verdict === 'failed') ? { name: entry.name, why, code: 'ERR_SKEIN_ROLLED_BACK' } : 'superseded'
}

function currentFailureOf(view: StoreView, id: string, nowMs: number): Failure | undefined {
  const service = view.service(id)
  if (service === undefined || service.spec.mode?.schedule !== undefined) return undefined
  // A failed `gate` means that something the service waits for, such as a migration, has failed.
  const { name, job, gate, rollout, why = rollout?.reason, stopped } = presentService(view, service)
  if (rollout?.phase === 'paused')
    return service.rollout?.isPausedByRequest ? undefined : { name, why, code: 'ERR_SKEIN_UPDATE_PAUSED' }
  const hasCrashed = !job && !stopped && !isUnderWay(service.rollout) && verdictOnReplaced(view, service, nowMs) === 'failed'
  return hasCrashed || job?.state === 'failed' || gate?.state === 'failed'
    ? { name, why, code: 'ERR_SKEIN_TASKS_EXHAUSTED' }
    : undefined
}

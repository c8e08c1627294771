/**
 * Computes the outcome of a release (one deploy of a stack) below the capability `releaseMarks`. Earlier releases have a recorded
 * outcome. The newest is evaluated from the current state of its services.
 *
 * A service is "proven" once the leader has recorded that its current version works.
 */

import type { ErrorCode } from '../../../base/errors.js'
import { presentService } from '../../../control/manager/api/present/present.js'
import { slotAt } from '../../../control/orchestrator/slots.js'
import { truncateEventText } from '../../../model/event.js'
import type { Service } from '../../../model/spec/service.js'
import { isClaimed, isWritten, type Release, type ReleasedService, type ReleaseOutcome } from '../../../model/stacks/release.js'
import { awaitedVersions, hasWrittenAll, isBystander, nextStep, writtenBy } from '../../../model/stacks/release-run.js'
import { isProven, isUnderWay, requestedVersionOf } from '../../../model/tasks/rollout.js'
import { overtakingOf } from '../../../protocol/store/resources/release/fence-ops.js'
import { isMigration } from '../../../protocol/store/resources/service/migrations.js'
import { verdictOnReplaced } from '../../../protocol/store/resources/service/version-verdict.js'
import type { StoreView } from '../../../protocol/store/view.js'

export type ReleaseResult = Pick<Release, 'outcome' | 'reason' | 'code'>

/** The release's outcome as of now. A failed release that is still the newest succeeds after all if its services recover. */
export function evaluateRelease(view: StoreView, release: Release, nowMs: number): ReleaseResult {
  if (view.releasesOf(release).at(-1)?.id !== release.id) return recordedResult(release)
  return nextStep(release.run) ? { outcome: 'under-way', reason: '' } : evaluate(view, release, nowMs, 'open')
}

/** What stays on record when the next release begins. */
export function finalReleaseResult(
  view: StoreView,
  release: Release,
  nowMs: number,
): ReleaseResult & Pick<Release, 'isRestorable'> {
  const evaluated = evaluate(view, release, nowMs, 'closing')
  const { code, ...result } =
    evaluated.outcome === 'under-way' ? ({ outcome: 'superseded', reason: '' } as ReleaseResult) : evaluated
  const isRestorable = isRestorableNow(view, release, result.outcome, nowMs)
  return { ...result, ...(code !== undefined && { code }), ...(isRestorable !== undefined && { isRestorable }) }
}

/** Whether a rollback may return to the release by default. Undefined if its record already says so. */
function isRestorableNow(view: StoreView, release: Release, outcome: ReleaseOutcome, nowMs: number): boolean | undefined {
  // Otherwise the next rollback would pass over this release, and return to the one that it has replaced.
  if (outcome !== 'succeeded') return hasRestoredServices(view, release, nowMs) || undefined
  // The outcome does not cover a service that stays stopped, whose version may never have run.
  const stopped = release.run?.intent.services.flatMap(({ found, staysStopped }) => (found && staysStopped ? found : [])) ?? []
  if (stopped.some((each) => view.service(each.id) && stateOf(view, each, nowMs, 'closing') !== 'succeeded')) return false
  return (release.awaitsOthers && haveSucceeded(view, release.services, nowMs)) || undefined
}

/**
 * Whether to record the outcome with which a wait for the release has ended. The leader does so if its own view of the services
 * agrees. That makes the history current when the call returns, and gives it the text of the error.
 */
export function confirmsOutcome(view: StoreView, release: Release, outcome: ReleaseOutcome, nowMs: number): boolean {
  const { run } = release
  // Only the one who executes the steps knows why they were not finished.
  if (run === undefined || !hasWrittenAll(run)) return true
  const isOvertaken = overtakingOf(view, { ...release, place: run.place }) !== undefined
  if (release.outcome === 'succeeded' || (isOvertaken && view.releasesOf(release).at(-1)?.id !== release.id)) return false
  return evaluate(view, { ...release, stage: 'written', outcome: 'under-way' }, nowMs, 'closing').outcome === outcome
}

/** A rollback may return to a partial release only if the services that it leaves out succeed before the next release. */
export function soundnessOf(view: StoreView, rest: readonly VersionRef[], nowMs: number) {
  return haveSucceeded(view, rest, nowMs) ? { isSound: true } : { isSound: false, awaitsOthers: true }
}

function haveSucceeded(view: StoreView, services: readonly VersionRef[], nowMs: number): boolean {
  return services.every((each) => stateOf(view, each, nowMs, 'closing') === 'succeeded')
}

/**
 * When the evaluation happens. `closing` is when the next release begins: a healthy service then counts as good before it is
 * proven, as in the rollback of a service. `after-failure` is the strictest, and also requires all replicas to run or be finished.
 */
type Moment = 'open' | 'closing' | 'after-failure'
/** With `isBystander`, the release has not changed the service, and does not depend on what others do to it. */
type VersionRef = Pick<ReleasedService, 'id' | 'specVersion'> & { readonly isBystander?: boolean }

/** The versions that must work for the release to succeed. */
function versionsOf(view: StoreView, { run, services, selection }: Release): readonly (VersionRef & { readonly name: string })[] {
  if (run === undefined) return services.filter(({ name }) => selection?.includes(name) ?? true)
  const written = writtenBy(run, 'write', 'retry')
  // A migration that has passed did so in a version that has worked since its write, whatever a later run does.
  const passedVersionOf = (name: string, service: Service | undefined): number =>
    workedVersionsOf(service).find((each) => each >= (written.get(name)?.specVersion ?? Infinity)) ?? service?.specVersion ?? 0
  return Array.from(awaitedVersions(run.intent, run), ([name, { id, specVersion }]) => ({
    name,
    id,
    specVersion: specVersion ?? passedVersionOf(name, view.service(id)),
    isBystander: isBystander(run.intent, name),
  }))
}

/** The replaced versions that have run healthy, and those of a job that have run to success. */
function workedVersionsOf({ kept = [], runs = [] }: Partial<Service> = {}): readonly number[] {
  const worked = [...kept.filter(({ verdict }) => verdict === 'good'), ...runs.filter(({ state }) => state === 'succeeded')]
  return worked.map(({ specVersion }) => specVersion)
}

function evaluate(view: StoreView, release: Release, nowMs: number, moment: Moment): ReleaseResult {
  const { outcome, reason, stage } = release
  if (outcome === 'succeeded' || (!isWritten(release) && outcome !== 'under-way')) return recordedResult(release)
  // A deploy that is writing keeps renewing a claim on the stack. If that has expired, the deploy was interrupted.
  if (stage === 'writing') return { outcome: isClaimed(release, nowMs) ? 'under-way' : 'interrupted', reason }
  const services = versionsOf(view, release)
  const states = services.map((each) => stateOf(view, each, nowMs, outcome === 'failed' ? 'after-failure' : moment))
  if (isWritten(release) && states.every((state) => state === 'succeeded')) return { outcome: 'succeeded', reason: '' }
  if (outcome === 'failed') return recordedResult(release)
  const [failed, ...others] = services.filter((_, at) => states[at] === 'failed')
  if (failed !== undefined) {
    const reason = failureReason(view, failed)
    const message = `${failed.name} has failed${others.length > 0 ? ', and others' : ''}`
    return {
      outcome: 'failed',
      reason: truncateEventText(reason ? `${message}: ${reason}` : message),
      code: codeOfFailure(view, failed),
    }
  }
  return { outcome: states.includes('superseded') ? 'superseded' : 'under-way', reason: '' }
}

function recordedResult({ outcome, reason, code }: Release): ReleaseResult {
  return { outcome, reason, ...(outcome === 'failed' && code !== undefined && { code }) }
}

/** True for a rollback that has brought back all services except for jobs and migrations, whose reruns often fail. */
function hasRestoredServices(view: StoreView, release: Release, nowMs: number): boolean {
  const isRestored = (each: VersionRef): boolean => {
    const service = view.service(each.id)
    const isRerun = service !== undefined && (service.spec.mode?.job !== undefined || isMigration(view, service))
    return isRerun || stateOf(view, each, nowMs, 'closing') === 'succeeded'
  }
  return release.rollbackTo !== undefined && isWritten(release) && versionsOf(view, release).every(isRestored)
}

/** The code with which a wait for the service rejects. */
function codeOfFailure(view: StoreView, { id, specVersion }: VersionRef): ErrorCode {
  const { rollout } = view.service(id) ?? {}
  if (rollout !== undefined && rollout.specVersion > specVersion) return 'ERR_SKEIN_ROLLED_BACK'
  return rollout?.phase === 'paused' ? 'ERR_SKEIN_UPDATE_PAUSED' : 'ERR_SKEIN_TASKS_EXHAUSTED'
}

/** Undefined once a later rollout has replaced the record of the failure. */
function failureReason(view: StoreView, { id, specVersion }: VersionRef): string | undefined {
  const service = view.service(id)
  if (service === undefined) return undefined
  const { rollout, why } = presentService(view, service)
  if (rollout === undefined || rollout.specVersion <= specVersion) return why ?? rollout?.reason
  return rollout.rollback?.from === specVersion ? rollout.reason : undefined
}

/** The outcome of the version of one service that a release has written. */
function stateOf(view: StoreView, { id, specVersion, isBystander }: VersionRef, nowMs: number, moment: Moment): ReleaseOutcome {
  const service = view.service(id)
  if (service === undefined) return 'superseded'
  if (workedVersionsOf(service).includes(specVersion)) return 'succeeded'
  // A later version has replaced it. Use the verdict in the service's version history (`kept`), if there is one.
  if ((service.rollout?.specVersion ?? 0) > specVersion) {
    const { verdict } = service.kept?.find((version) => version.specVersion >= specVersion) ?? {}
    if (verdict === 'good' || (isBystander && verdict !== 'failed')) return 'succeeded'
    // After a restart, the new tasks try the same spec.
    if (requestedVersionOf(service.rollout) > specVersion) return verdict === 'failed' ? 'failed' : 'superseded'
  }
  const { job, gate, rollout, desired, running, networkProblem } = presentService(view, service)
  if (service.spec.mode?.schedule !== undefined || job?.state === 'succeeded') return 'succeeded'
  // A failed `gate` means that something the service waits for, such as a migration, has failed.
  if (job?.state === 'failed' || gate?.state === 'failed') return 'failed'
  if (service.stopped !== undefined && !isProven(service)) return service.rollout?.phase === 'paused' ? 'failed' : 'under-way'
  if (job === undefined && desired === 0) return 'succeeded'
  if (job !== undefined || isUnderWay(rollout) || service.rollout?.isPausedByRequest) return 'under-way'
  // The verdict that the current version would get if it were replaced now.
  const verdict = verdictOnReplaced(view, service, nowMs)
  if (verdict === 'failed' || rollout?.phase === 'paused') return 'failed'
  const isGood =
    moment === 'closing'
      ? verdict === 'good'
      : isProven(service) && (moment === 'open' || running + finishedCount(view, service) >= desired)
  return isGood && networkProblem === undefined ? 'succeeded' : 'under-way'
}

/** The number of replicas that have exited with 0 and are not restarted, as in a migration that is not a job. */
function finishedCount(view: StoreView, { id, specVersion }: Service): number {
  if (view.spec(id, specVersion)?.restart.when === 'any') return 0
  const lastTasks = [...view.taskCounts(id).eventful].map((slot) => slotAt(view, id, slot).tasks.at(-1))
  return lastTasks.filter((task) => task?.observed === 'complete' && task.desired !== 'remove').length
}

/**
 * The Raft log operations that record a service's rolling update, and the code that starts one when the spec changes. Every
 * manager applies them. Pure.
 *
 * Replaced versions are kept for rollbacks, each with a verdict: `good` if it ran healthy, `failed`, or `unproven` if it was
 * replaced too early to tell.
 */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, natural, number, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import { levelOf } from '../../../../model/level.js'
import { ensuredAfterRollback } from '../../../../model/spec/ensure.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { type CanaryRecord, openCanaryOf } from '../../../../model/tasks/canary.js'
import {
  isUnderWay,
  lastGood,
  portStates,
  type RetainedVersion,
  type RollbackCause,
  type Rollout,
  requestedVersionOf,
  retainedVersionsMax,
  rolloutPhases,
} from '../../../../model/tasks/rollout.js'
import { hasRollouts } from '../../../../model/tasks/rollout-policy.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { formerCanariesOf } from './canary-role.js'
import { specKey } from './keys.js'
import { withLastingChanges } from './lasting-changes.js'
import { verdictOnReplaced } from './version-verdict.js'

/**
 * The leader's progress report. `done` and `total` count slots (replicas), and `failed` lists the slots that have failed since
 * the last report.
 */
const rolloutStep = object({
  specVersion: natural,
  phase: oneOf(...rolloutPhases),
  done: natural,
  total: natural,
  failed: array(natural),
  deadlineAtMs: optional(number),
  stuckSinceMs: optional(number),
  awaitsMember: optional(boolean),
  reason: string,
  failedTask: optional(string),
})

export const rolloutOps = {
  /** Records that this version has run for `monitorMs`. */
  'service.proved': operation({ fields: { id: string, specVersion: natural } }, (draft, { id, specVersion }) => {
    const was = draft.tables.service(id)
    if (was?.specVersion === specVersion)
      draft.write({ kind: 'service', key: id, record: { ...was, provenVersion: specVersion } })
  }),
  /** Records that a node could not observe a task of this version. */
  'service.unobserved': operation({ fields: { id: string, specVersion: natural } }, (draft, { id, specVersion }) => {
    const was = draft.tables.service(id)
    if (was?.specVersion === specVersion)
      draft.write({ kind: 'service', key: id, record: { ...was, unobserved: { specVersion, atMs: draft.atMs } } })
  }),
  /** Records whether the ports behind this version's HTTP routes accepted a connection. */
  'service.probed': operation(
    { fields: { id: string, specVersion: natural, state: oneOf(...portStates), task: string, why: string } },
    (draft, { id, specVersion, state, task, why }) => {
      const was = draft.tables.service(id)
      const portCheck = { specVersion, state, task, why, atMs: draft.atMs }
      if (was?.specVersion === specVersion) draft.write({ kind: 'service', key: id, record: { ...was, portCheck } })
    },
  ),
  /** Records the moved tasks that have recently accepted a connection. */
  'service.arrived': operation({ fields: { id: string, tasks: array(natural) } }, (draft, { id, tasks }) => {
    const was = draft.tables.service(id)
    if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, arrived: tasks } })
  }),
  /** `id` is the service's id. Skips a step of a rollout that was paused or superseded after the step was planned. */
  'rollout.step': operation({ fields: { id: string, step: rolloutStep } }, (draft, { id, step }) => {
    const service = draft.tables.service(id)
    if (service?.rollout?.specVersion !== step.specVersion || !isUnderWay(service.rollout)) return
    const was = withoutDeadline(service.rollout)
    const known = new Set(was.failed)
    writeRollout(draft, service, {
      ...was,
      ...step,
      phaseAtMs: step.phase === was.phase ? was.phaseAtMs : draft.atMs,
      failed: [...new Set([...known, ...step.failed])],
      failedAgain: [...new Set([...was.failedAgain, ...step.failed.filter((slot) => known.has(slot))])],
    })
  }),
  /**
   * Records the slots that are updated first, to try the version until it has passed in one of them. Skips a rollout that was
   * superseded meanwhile.
   */
  'rollout.trial': operation(
    { fields: { id: string, specVersion: natural, slots: array(natural) } },
    (draft, { id, specVersion, slots }) => {
      const service = draft.tables.service(id)
      if (service?.rollout?.specVersion === specVersion) writeRollout(draft, service, { ...service.rollout, trialSlots: slots })
    },
  ),
  /**
   * Advances a canary to `watching` (all its tasks have run for `monitorMs`) or `promoted`. Skips a canary that was promoted or
   * superseded meanwhile.
   */
  'rollout.canary': operation(
    {
      fields: {
        id: string,
        specVersion: natural,
        stage: oneOf('watching', 'promoted'),
        sinceMs: optional(number),
        reason: optional(string),
      },
    },
    (draft, { id, specVersion, stage, sinceMs, reason }) => {
      const service = draft.tables.service(id)
      if (service?.rollout?.specVersion !== specVersion || service.rollout.canary === undefined || !openCanaryOf(service)) return
      const canary = { ...service.rollout.canary, stage, ...(sinceMs !== undefined && { sinceMs }), ...(reason && { reason }) }
      writeRollout(draft, service, {
        ...withoutDeadline(service.rollout),
        canary,
        ...(isUnderWay(service.rollout) && { reason: '' }),
      })
    },
  ),
  /**
   * Pausing a paused rollout and resuming a running rollout change nothing. `dismiss` stops a finished rollback from being
   * reported.
   */
  'rollout.steer': operation({ fields: { id: string, action: oneOf('pause', 'resume', 'dismiss') } }, (draft, { id, action }) => {
    const service = draft.tables.service(id)
    if (service === undefined) return
    const { rollout } = service
    if (action === 'dismiss') {
      if (rollout?.phase === 'rolled-back') writeRollout(draft, service, { ...rollout, isDismissed: true })
      return
    }
    if (rollout === undefined || !(isUnderWay(rollout) || rollout.phase === 'paused')) {
      const message = `service ${service.spec.name} has no rollout to ${action}: ${rollout === undefined ? 'it was never updated' : 'its last rollout has ended'}`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no rollout', reason: 'no-rollout' })
    }
    const { isPausedByRequest, ...rest } = { ...withoutDeadline(rollout), phaseAtMs: draft.atMs }
    if (action === 'pause' && isUnderWay(rollout))
      writeRollout(draft, service, { ...rest, phase: 'paused', reason: 'paused on request', isPausedByRequest: true })
    if (action === 'resume' && !isUnderWay(rollout)) {
      const phase = rollout.rollback === undefined ? 'updating' : 'rolling-back'
      // The failures that caused the pause would cause it again at once.
      writeRollout(draft, service, { ...rest, phase, reason: '', ...(!isPausedByRequest && { failed: [], failedAgain: [] }) })
    }
  }),
}

/**
 * Completes the record of a changed service. A new spec version begins a rollout, and the replaced version is kept.
 * @param cause Set if the change is a rollback.
 */
export function withRollout(
  draft: StoreDraft,
  was: Service,
  next: Service,
  cause?: RollbackCause,
  resolved?: ResolvedServiceSpec,
): Service {
  const level = levelOf(draft.tables.cluster)
  if (!supports(level, 'rollouts') || !hasRollouts(next.spec)) return next
  const isSameVersion = next.specVersion === was.specVersion
  const record = isSameVersion ? promotedIfDropped(next, was) : withNewVersion(draft, was, next, cause, resolved)
  // Record the settings that a later rollback must keep. Below feature level 6, that is only the scale.
  if (supports(level, 'lastingChanges')) return withLastingChanges(draft.tables, was, record, cause, resolved)
  const isScaled = isSameVersion && !isDeepStrictEqual([was.spec.mode, was.spec.autoscale], [next.spec.mode, next.spec.autoscale])
  return isScaled ? { ...record, scaledVersion: next.specVersion } : record
}

function withNewVersion(
  draft: StoreDraft,
  was: Service,
  next: Service,
  cause?: RollbackCause,
  resolved?: ResolvedServiceSpec,
): Service {
  const { tables, atMs } = draft
  const { specVersion } = next
  // `isTracked`: later changes that must survive a rollback to this version are recorded. `isProbed`: its ports were checked.
  const tracked =
    supports(tables.cluster, 'lastingChanges') &&
    ({ isTracked: true, ...(was.portCheck && { isProbed: true as const }) } as const)
  const replaced = tables.spec(was.id, was.specVersion)
  draft.write({ kind: 'spec', key: specKey(was.id, was.specVersion), record: replaced && { ...replaced, source: was.spec } })
  const verdict = cause?.failure === undefined ? verdictOnReplaced(tables, was, atMs) : 'failed'
  const kept = newestVersions([
    ...(was.kept ?? []),
    { specVersion: was.specVersion, replacedAtMs: atMs, verdict, restartedVersion: was.restartedVersion ?? 0, ...tracked },
  ])
  const counts = { done: 0, total: 0, failed: [], failedAgain: [] }
  const good = tables.spec(was.id, lastGood(kept)?.specVersion ?? 0)
  const program = resolved ?? replaced
  // A canary needs a good version to be compared with, and a restart or a return to that version needs none.
  const startsWithCanary =
    cause === undefined && next.spec.update?.canary !== undefined && good && program && !haveSameProgram(good, program)
  const canary = canaryAfter(was, startsWithCanary ? specVersion : undefined)
  const formerCanaries = supports(tables.cluster, 'formerCanaries') ? formerCanariesOf(tables, was, canary?.fromVersion) : []
  const rollout: Rollout = {
    ...{ specVersion, phase: 'updating', startedAtMs: atMs, phaseAtMs: atMs, ...counts, reason: '' },
    ...(canary && { canary }),
    ...(formerCanaries.length > 0 && { formerCanaries }),
    // Only a restart comes without a new spec.
    ...(resolved === undefined && supports(tables.cluster, 'submittedSpecs') && { restartOf: requestedVersionOf(was.rollout) }),
  }
  if (cause === undefined) return { ...next, kept, rollout }
  return { ...next, kept, ensured: ensuredAfterRollback(was, next.spec), ...rolledBack(was, rollout, cause) }
}

/**
 * The canary record of the new rollout. A canary that still awaits promotion is continued if the new version is a canary too, and
 * is aborted otherwise.
 * @param tried The new spec version, if it begins with a canary.
 */
function canaryAfter(was: Service, tried: number | undefined): CanaryRecord | undefined {
  const fromVersion = openCanaryOf(was)?.fromVersion ?? tried
  return fromVersion === undefined ? undefined : { stage: tried === undefined ? 'aborted' : 'starting', fromVersion }
}

/**
 * Promotes an unfinished canary when `update.canary` is removed from the spec. Otherwise it would resume with the next
 * `update.canary`, when its version may run in most slots.
 */
function promotedIfDropped(next: Service, was: Service): Service {
  const { rollout, spec } = next
  if (rollout?.canary === undefined || spec.update?.canary !== undefined || openCanaryOf(was) === undefined) return next
  const canary = { ...rollout.canary, stage: 'promoted', reason: 'promoted, because update.canary was removed' } as const
  return { ...next, rollout: { ...rollout, canary } }
}

function rolledBack(was: Service, rollout: Rollout, { failedTask, ...cause }: RollbackCause): Partial<Service> {
  const policy = was.spec.rollback
  const rollback = { from: was.rollout?.specVersion ?? was.specVersion, ...cause, ...(policy && { policy }) }
  return {
    rollout: { ...rollout, phase: 'rolling-back', rollback, ...(failedTask !== undefined && { failedTask }) },
    // After a failed restart of all tasks, the tasks that were not reached yet must stay.
    restartedVersion: was.kept?.find(({ specVersion }) => specVersion === cause.to)?.restartedVersion || undefined,
  }
}

function newestVersions(versions: readonly RetainedVersion[]): readonly RetainedVersion[] {
  const good = lastGood(versions)
  return versions.filter((version, index) => version === good || index >= versions.length - retainedVersionsMax)
}

function withoutDeadline({ deadlineAtMs: _deadline, stuckSinceMs: _stuck, awaitsMember: _member, ...rest }: Rollout): Rollout {
  return rest
}

/** Keeps the service's version, so that the progress of a rollout never conflicts with an operator's update. */
function writeRollout(draft: StoreDraft, service: Service, rollout: Rollout): void {
  draft.write({ kind: 'service', key: service.id, record: { ...service, rollout } })
}

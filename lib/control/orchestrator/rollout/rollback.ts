/**
 * Builds the store operations that roll a service back to a version from its history (`kept`), abort its update, or promote its
 * canary (the first few tasks of a new version). Each kept version has a verdict: `good` if it ran successfully, `failed`, or
 * `unproven` if it was replaced before that was known.
 */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import { abortedOnRequest } from '../../../model/legacy-text/markers.js'
import type { Service } from '../../../model/spec/service.js'
import { openCanaryOf } from '../../../model/tasks/canary.js'
import { hasEnded, lastGood, type RollbackCause } from '../../../model/tasks/rollout.js'
import type { Op } from '../../../protocol/store/command.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { differsInVersion, restoredSpec } from './restored-spec.js'

type AccessRules = { readonly revertAccessRules?: boolean | undefined }

/**
 * A rollback that an operator asks for. Without `to`, it restores the last good version that differs.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_INVALID_OPTION
 */
export function requestedRollback(view: StoreView, service: Service, to: number | undefined, o: AccessRules = {}): Op {
  const { spec, kept = [] } = service
  const numbers = kept.map(({ specVersion }) => specVersion)
  const target = to ?? defaultTarget(view, service, o)
  if (target === undefined || kept.length === 0) {
    const hint =
      kept.length === 0
        ? 'only an update of its tasks makes one'
        : `to restore a failed, unproven or equal version, name it with --to, or set to: ${numbers.join(' or ')}`
    const message = `rollback: service ${spec.name} has no earlier version to return to; ${hint}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no earlier version', reason: 'no-rollback' })
  }
  if (numbers.includes(target)) return rollbackOp(view, service, { to: target }, o)
  const message = `to: expected an earlier version of ${spec.name} that is kept (${numbers.join(', ')}), got ${target}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'to', got: target })
}

/** Fails an unfinished update on request. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function requestedAbort(view: StoreView, service: Service): Op {
  const { spec, rollout, kept } = service
  if (rollout === undefined || hasEnded(rollout) || rollout.rollback !== undefined) {
    const reason =
      rollout === undefined
        ? 'it was never updated'
        : hasEnded(rollout)
          ? 'its last rollout has ended'
          : 'it is being rolled back already'
    const message = `service ${spec.name} has no update to abort: ${reason}; see skein rollout status ${spec.name}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no rollout', reason: 'no-rollout' })
  }
  const good = lastGood(kept)
  if (good !== undefined) return rollbackOp(view, service, { to: good.specVersion, failure: abortedOnRequest })
  const message = `service ${spec.name} has no good version to return to; deploy a fix, or see skein rollout history ${spec.name}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no earlier version', reason: 'no-rollback' })
}

/** Ends a canary on request, also a paused one. Empty if it is promoted already. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function promotionOps(service: Service): readonly Op[] {
  const { id, spec, rollout } = service
  if (rollout?.canary?.stage === 'promoted') return []
  if (rollout === undefined || openCanaryOf(service) === undefined) {
    const reason = rollout?.rollback?.failure === undefined ? '' : `: its update was rolled back (${rollout.rollback.failure})`
    const message = `service ${spec.name} has no canary to promote${reason}; see skein rollout status ${spec.name}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'no canary', reason: 'no-rollout' })
  }
  return [
    { op: 'rollout.canary', id, specVersion: rollout.specVersion, stage: 'promoted', reason: 'promoted on request' },
    { op: 'rollout.steer', id, action: 'resume' },
  ]
}

/**
 * The version to restore if none is named.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION straight after an automatic rollback, where a script's `deploy || rollback` would
 * go back one version too far
 */
function defaultTarget(view: StoreView, service: Service, o: AccessRules): number | undefined {
  const { spec, rollout, kept = [] } = service
  // A rollback is dismissed once the service has been deployed or scaled again.
  if (rollout?.rollback?.failure !== undefined && !rollout.isDismissed) {
    const message = `rollback: service ${spec.name} was rolled back to version ${rollout.rollback.to} already, when its update failed; nothing was changed; to go further back, name a version with --to (the option to); see skein rollout history ${spec.name}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rolled back already', reason: 'no-rollback' })
  }
  // A service that never had replicas has no good version to prefer.
  const wanted = lastGood(kept) === undefined ? 'unproven' : 'good'
  const numbers = kept.flatMap(({ specVersion, verdict }) => (verdict === wanted ? specVersion : []))
  const changesSpec = (to: number): boolean => !isDeepStrictEqual(restoredSpec(view, service, { to, ...o }).spec, spec)
  return numbers.findLast((to) => differsInVersion(view, service, to) && changesSpec(to)) ?? numbers.findLast(changesSpec)
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if the version needs something that is gone, taken, closed or over a quota */
export function rollbackOp(view: StoreView, service: Service, rollback: RollbackCause, o: AccessRules = {}): Op {
  const { spec, rejection } = restoredSpec(view, service, { ...rollback, ...o })
  if (rejection === undefined) return { op: 'service.update', id: service.id, spec, ifVersion: service.version, rollback }
  const message = `version ${rollback.to} of ${spec.name} cannot be restored: ${rejection.message}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rollback', reason: 'no-rollback' }, { cause: rejection })
}

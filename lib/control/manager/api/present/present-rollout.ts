/** Converts a service's stored rollout state and version history to their public API form. */

import { serviceReasonOf } from '../../../../model/legacy-text/service.js'
import { describeServiceReason } from '../../../../model/reasons/service.js'
import type { Service as ServiceRecord, ServiceSpec } from '../../../../model/spec/service.js'
import { openCanaryOf, periodOf, promotionAtMs } from '../../../../model/tasks/canary.js'
import { hasEnded, isUnderWay, lastGood, type Rollout as RolloutRecord } from '../../../../model/tasks/rollout.js'
import { isSkipped, skippedRunText } from '../../../../model/tasks/short-runs.js'
import { secretsOfRoutes } from '../../../../model/traffic/http-route.js'
import { guardWarnings } from '../../../../model/traffic/route-guards.js'
import type { ServiceVersion } from '../../../../protocol/contract/rollouts.js'
import type { Rollout, Service } from '../../../../protocol/contract/service-state.js'
import type { StoreView } from '../../../../protocol/store/view.js'
import { type CanaryTraffic, isIdle, skipsRestoredRun } from '../../../orchestrator/index.js'

export function presentRollout(
  view: StoreView,
  service: ServiceRecord,
  record: RolloutRecord,
): Pick<Service, 'rollout' | 'update'> {
  const { specVersion, done, total, deadlineAtMs, failedTask, rollback, restartOf, isDismissed } = record
  const spec = view.spec(service.id, service.specVersion)
  const good = lastGood(service.kept)
  const cause = serviceReasonOf(record.reason)
  // Untried: no task has run the new version yet.
  const isUntried = cause?.code === 'rollout-untried'
  // Show the rollout as `pending` if it cannot finish before the service gets a task. Clients would otherwise keep waiting for
  // it.
  const isPending = isUnderWay(record) && spec !== undefined && isUntried && isIdle(view, service.id, spec)
  const isFrozen = isUnderWay(record) && service.stopped !== undefined
  const phase = isPending || isFrozen ? 'pending' : record.phase
  const latest = isFrozen ? 'waits until the service is started' : isUntried ? describeServiceReason(cause) : record.reason
  const promotionReason = record.canary?.stage === 'promoted' ? record.canary.reason : undefined
  const history = [rollback?.failure ?? promotionReason ?? '', latest].filter((text) => text !== '').join('; then ')
  const isRunSkipped = isSkipped(service) || skipsRestoredRun(view, service)
  const advice = isRunSkipped && hasEnded(record) ? skippedRunText(service.spec.name) : ''
  const reason = [history, advice].filter((text) => text !== '').join('; ')
  // Warn of route access rules that the rollback removed or changed, until the service is written again.
  const warnings = rollback && record.startedAtMs >= service.updatedAtMs ? guardWarnings(service.previous, service.spec) : []
  const isHeld =
    rollback === undefined &&
    !hasEnded(record) &&
    (record.phase === 'paused' || (record.canary && record.canary.stage !== 'promoted'))
  const servingSpec = isHeld && good ? view.spec(service.id, good.specVersion)?.source : undefined
  const rollout: Rollout = {
    specVersion,
    phase,
    done,
    failed: record.failed.length,
    total,
    startedAt: new Date(record.startedAtMs),
    ...((phase === 'completed' || phase === 'rolled-back') && { endedAt: new Date(record.phaseAtMs) }),
    ...(deadlineAtMs !== undefined && { deadline: new Date(deadlineAtMs) }),
    reason,
    ...(failedTask !== undefined && { failedTask }),
    ...(rollback && { rollback: { from: rollback.from, to: rollback.to, isAutomatic: rollback.failure !== undefined } }),
    ...(restartOf !== undefined && { restartOf }),
    ...(good && { lastGoodVersion: good.specVersion }),
    ...(servingSpec && { servingSpec }),
    ...(warnings.length > 0 && { warnings }),
    ...(isRunSkipped && { isRunSkipped }),
    ...presentCanary(service, record),
    ...(isDismissed && { isDismissed }),
  }
  return { rollout, update: { state: swarmState(record), message: reason || `${done} of ${total} slots done` } }
}

/**
 * Adds the request counts of a canary (the first few tasks of a new version) that has not been promoted yet. Counts from an
 * earlier counting period, such as before a pause, are ignored.
 */
export function withRequests(presented: Service, record: ServiceRecord, traffic: CanaryTraffic | undefined): Service {
  const { rollout } = presented
  if (rollout?.canary === undefined || traffic?.period !== periodOf(record) || openCanaryOf(record) === undefined)
    return presented
  return {
    ...presented,
    rollout: { ...rollout, canary: { ...rollout.canary, counts: { canary: traffic.canary, old: traffic.old } } },
  }
}

function presentCanary(service: ServiceRecord, record: RolloutRecord): Pick<Rollout, 'canary'> {
  const canary = openCanaryOf(service)
  if (canary === undefined)
    return record.canary?.stage === 'promoted' ? { canary: { state: 'promoted', reason: record.canary.reason ?? '' } } : {}
  if (canary.stage === 'starting') return { canary: { state: 'starting' } }
  const atMs = promotionAtMs(service, canary)
  // A manual canary has no promotion time, and waits for an operator.
  if (atMs === undefined) return { canary: { state: 'waiting' } }
  return { canary: { state: 'watching', ...(isUnderWay(record) && !service.stopped && { promoteAt: new Date(atMs) }) } }
}

function swarmState({ phase, rollback }: RolloutRecord): string {
  if (rollback === undefined) return phase
  if (phase === 'paused') return 'rollback_paused'
  return phase === 'rolled-back' ? 'rollback_completed' : 'rollback_started'
}

/** Newest first. */
export function presentVersions(view: StoreView, { id, spec, specVersion, kept = [] }: ServiceRecord): readonly ServiceVersion[] {
  const earlier = kept.map(({ specVersion, verdict, replacedAtMs }) => ({
    specVersion,
    isCurrent: false,
    verdict,
    replacedAt: new Date(replacedAtMs),
    ...needsOf(view.spec(id, specVersion)?.source ?? spec),
  }))
  return [{ specVersion, isCurrent: true, ...needsOf(spec) }, ...earlier.reverse()]
}

function needsOf({ task, routes }: ServiceSpec): Pick<ServiceVersion, 'image' | 'command' | 'secrets' | 'configs'> {
  const { image, command = [], secrets = [], configs = [] } = task
  return {
    ...(image !== undefined && { image }),
    command,
    secrets: secrets.map((use) => (typeof use === 'string' ? use : use.secret)).concat(secretsOfRoutes(routes)),
    configs: configs.map((use) => (typeof use === 'string' ? use : use.config)),
  }
}

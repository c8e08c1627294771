/**
 * Detects that a service is waiting for a manual canary (a trial task of the new version) to be promoted. A client then stops
 * waiting for the service, because only an operator can continue the rollout.
 */
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import type { Service } from '../../../protocol/contract/service-state.js'

export function awaitsPromotion({ rollout }: Pick<Service, 'rollout'>): boolean {
  return rollout?.phase === 'updating' && rollout.canary?.state === 'waiting'
}

/** True while the rollout is paused, or a canary holds it back. Tasks of both versions then belong to the service. */
export function isHeldBack({ rollout }: Pick<Service, 'rollout'>): boolean {
  return rollout?.phase === 'paused' || (rollout?.phase === 'updating' && (rollout.canary?.state ?? 'promoted') !== 'promoted')
}

/** Undefined unless the service waits for the promotion of its own canary, or of a dependency's. */
export function promotionError(service: Service): SkeinError | undefined {
  const { name, specVersion, gate, spec } = service
  // `gate` is set while a dependency keeps this service from starting. For a scheduled job, a dependency's canary is no error.
  const canaryOf = awaitsPromotion(service) ? name : spec.mode?.schedule ? undefined : gate?.canaryOf
  if (canaryOf === undefined) return undefined
  const reason = canaryOf === name ? `version ${specVersion} runs as a canary` : `waits for the canary of ${canaryOf}`
  const message = `${name}: ${reason}; run skein rollout promote ${canaryOf}, or skein rollout abort ${canaryOf}`
  return new SkeinError('ERR_SKEIN_UPDATE_PAUSED', message, { task: undefined, reason, lines: [], canaryOf })
}

export function isPromotionError(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_UPDATE_PAUSED') && error.detail.canaryOf !== undefined
}

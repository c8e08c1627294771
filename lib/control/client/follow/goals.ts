/** Chooses the goal (the state to wait for) after a client has deployed, scaled or restarted a service. */

import { isScaledOrRelabelled } from '../../../model/spec/service.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Goal } from '../../../protocol/contract/watch.js'
import { isHeldBack } from './canary-wait.js'

/** `scale` also covers a change of labels. Neither affects the rollout. */
export type ServiceChangeKind = 'deploy' | 'scale' | 'restart'

export type ServiceGoal = Extract<Goal, { type: 'converged' }>

/**
 * Waits for the written version to converge. A scale during a paused rollout or a canary accepts tasks of any version
 * (`acceptsPause`). A restart of a scheduled job waits for the run that it starts (`awaitsRun`).
 * @param service The service as the write returned it.
 */
export function goalAfter(kind: ServiceChangeKind, { id, specVersion, rollout, spec }: Service): ServiceGoal {
  return {
    type: 'converged',
    service: id,
    specVersion,
    ...(kind === 'scale' && rollout !== undefined && isHeldBack({ rollout }) && { acceptsPause: true }),
    ...(kind === 'restart' && spec.mode?.schedule !== undefined && { awaitsRun: true }),
  }
}

/** Scaling a stopped service only sets the replica count for its next start, so there is nothing to wait for. */
export function goalUnlessStopped(kind: ServiceChangeKind, service: Service): ServiceGoal | undefined {
  return kind === 'scale' && service.stopped !== undefined ? undefined : goalAfter(kind, service)
}

/** Tells from the response to a write what it has changed. */
export function kindOfWrite({ previous, spec }: Service): ServiceChangeKind {
  return previous !== undefined && isScaledOrRelabelled(previous, spec) ? 'scale' : 'deploy'
}

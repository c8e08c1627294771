import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Workflow } from '../workflow.js'

/**
 * Warns of deployed services that stay scaled to zero. A stack file without `replicas` keeps the current scale, so the deploy
 * succeeds although nothing runs.
 */
export function warnOfZeroReplicas(
  flow: Workflow,
  stated: readonly ServiceSpec[],
  deployed: readonly { readonly spec: ServiceSpec }[],
): void {
  const unscaled = new Set(stated.flatMap(({ name, mode, autoscale }) => ((mode ?? autoscale) === undefined ? name : [])))
  for (const { name, mode } of deployed.map(({ spec }) => spec))
    if (mode?.replicas === 0 && unscaled.has(name))
      flow.warn(
        'rollout',
        `${name} stays scaled to 0 and runs no task; set deploy.replicas, or run skein service scale ${name}=1`,
      )
}

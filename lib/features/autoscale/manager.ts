import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { UsageWatch } from '../usage/usage-watch.js'
import { Autoscaler } from './autoscaler.js'
import { autoscaleProblems } from './problems.js'
import { shortageController } from './shortage-controller.js'

/**
 * Registers the autoscale feature with a manager. Its controllers run on the leader: one scales services by their load, and the
 * other records which services need more nodes.
 */
export function autoscaleManager(deps: FeatureDeps & { readonly usage: UsageWatch }) {
  return managerFeature({
    controllers: [() => new Autoscaler(deps).loop, ({ reconciler }) => shortageController(deps, reconciler)],
    problems: autoscaleProblems,
  })
}

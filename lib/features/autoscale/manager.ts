import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { UsageWatch } from '../usage/usage-watch.js'
import { Autoscaler } from './autoscaler.js'
import { autoscaleProblems } from './problems.js'
import { shortageController } from './shortage-controller.js'

/** Scales services by their load, and records which of them lack nodes. */
export function autoscaleManager(deps: FeatureDeps & { readonly usage: UsageWatch }) {
  return managerFeature({
    controllers: [() => new Autoscaler(deps).loop, ({ reconciler }) => shortageController(deps, reconciler)],
    problems: autoscaleProblems,
  })
}

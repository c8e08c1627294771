import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { UsageWatch } from '../usage/usage-watch.js'
import { Autoscaler } from './autoscaler.js'
import { autoscaleProblems } from './problems.js'
import { shortageKeeper } from './shortage-keeper.js'

/** Scales services by their load, and records which of them lack nodes. */
export function autoscaleManager(deps: FeatureDeps & { readonly usage: UsageWatch }) {
  return managerFeature({
    keepers: [() => new Autoscaler(deps).loop, ({ reconciler }) => shortageKeeper(deps, reconciler)],
    problems: autoscaleProblems,
  })
}

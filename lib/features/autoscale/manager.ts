import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import type { UsageWatch } from '../usage/usage-watch.js'
import { Autoscaler } from './autoscaler.js'
import { autoscaleProblems } from './problems.js'
import { shortageKeeper } from './shortage-keeper.js'

/** Scales services by their load, and records which of them lack nodes. */
export function autoscaleManager(world: FeatureWorld & { readonly usage: UsageWatch }) {
  return managerFeature({
    keepers: [() => new Autoscaler(world).loop, ({ reconciler }) => shortageKeeper(world, reconciler)],
    problems: autoscaleProblems,
  })
}

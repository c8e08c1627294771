import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'
import { Autoscaler } from '../../manager/keepers/autoscaler.js'
import { shortageKeeper } from '../../manager/keepers/shortage-keeper.js'
import type { UsageWatch } from '../../manager/usage/usage-watch.js'
import { autoscaleProblems } from './problems.js'

/** Scales services by their load, and records which of them lack nodes. */
export function autoscaleManager(world: FeatureWorld & { readonly usage: UsageWatch }) {
  return managerFeature({
    keepers: [() => new Autoscaler(world).loop, ({ reconciler }) => shortageKeeper(world, reconciler)],
    problems: autoscaleProblems,
  })
}

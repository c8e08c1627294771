import { namespaceHandlers } from '../../manager/control/namespaces.js'
import { volumeHandlers } from '../../manager/control/volumes.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'
import { purgeHandlers } from '../../manager/namespaces/purge-handlers.js'
import { PurgeKeeper } from '../../manager/namespaces/purge-keeper.js'
import { purgeProblems } from '../../manager/problems/of-purges.js'

/** Creates, removes and purges namespaces. The core enforces their limits. */
export function namespacesManager(world: FeatureWorld) {
  const { store, writer } = world
  return managerFeature({
    handlers: { ...namespaceHandlers(world, writer), ...purgeHandlers(store, writer, volumeHandlers(world, writer)) },
    keepers: [() => new PurgeKeeper({ ...world, control: world.control() }).loop],
    problems: purgeProblems,
  })
}

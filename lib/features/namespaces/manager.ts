import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { volumeHandlers } from '../volumes/handlers.js'
import { namespaceHandlers } from './handlers.js'
import { purgeProblems } from './problems.js'
import { purgeHandlers } from './purge-handlers.js'
import { PurgeKeeper } from './purge-keeper.js'

/** Creates, removes and purges namespaces. The core enforces their limits. */
export function namespacesManager(world: FeatureWorld) {
  const { store, writer } = world
  return managerFeature({
    handlers: { ...namespaceHandlers(world, writer), ...purgeHandlers(store, writer, volumeHandlers(world, writer)) },
    keepers: [() => new PurgeKeeper({ ...world, control: world.control() }).loop],
    problems: purgeProblems,
  })
}

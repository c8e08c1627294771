import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { volumeHandlers } from '../volumes/handlers.js'
import { namespaceHandlers } from './handlers.js'
import { purgeProblems } from './problems.js'
import { purgeHandlers } from './purge-handlers.js'
import { PurgeKeeper } from './purge-keeper.js'

/** Creates, removes and purges namespaces. The core enforces their limits. */
export function namespacesManager(deps: FeatureDeps) {
  const { store, writer } = deps
  return managerFeature({
    handlers: { ...namespaceHandlers(deps, writer), ...purgeHandlers(store, writer, volumeHandlers(deps, writer)) },
    keepers: [() => new PurgeKeeper({ ...deps, control: deps.control() }).loop],
    problems: purgeProblems,
  })
}

import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { volumeHandlers } from '../volumes/handlers.js'
import { namespaceHandlers } from './handlers.js'
import { purgeProblems } from './problems.js'
import { PurgeController } from './purge-controller.js'
import { purgeHandlers } from './purge-handlers.js'

/**
 * Registers with a manager the handlers that create, update and remove namespaces (each team's part of the cluster), and the
 * leader's controller for purges. A purge deletes a namespace with everything in it. Quotas and isolation are enforced by the
 * core.
 */
export function namespacesManager(deps: FeatureDeps) {
  const { store, writer } = deps
  return managerFeature({
    handlers: { ...namespaceHandlers(deps, writer), ...purgeHandlers(store, writer, volumeHandlers(deps, writer)) },
    controllers: [() => new PurgeController({ ...deps, control: deps.control() }).loop],
    problems: purgeProblems,
  })
}

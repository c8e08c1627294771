import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { releaseHandlers, restorationOps } from './handlers.js'
import { memoryHandlers } from './memory-handlers.js'
import { releaseOutcomeController } from './outcome-controller.js'
import { releaseRunHandlers } from './run/handlers.js'
import { releaseController } from './run/leader-run.js'
import { takeoverController } from './run/takeover-controller.js'
import { surveyHandlers } from './survey-handler.js'

/**
 * The manager side of stacks: the RPC handlers and leader controllers that record each deploy as a release, and execute the
 * releases that clients submit.
 */
export function stacksManager(deps: FeatureDeps) {
  return managerFeature({
    handlers: {
      ...releaseHandlers(deps, deps.writer),
      ...releaseRunHandlers(deps),
      ...surveyHandlers(deps),
      ...memoryHandlers(deps),
    },
    controllers: [() => releaseController(deps), () => releaseOutcomeController(deps), () => takeoverController(deps)],
    // When a stack rollback writes a service, this hook adds the operations that decide whether its jobs and pre-deploy command
    // run again.
    offers: { opsAfterWrite: restorationOps },
  })
}

import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { releaseHandlers } from './handlers.js'
import { memoryHandlers } from './memory-handlers.js'
import { releaseOutcomeController } from './outcomes.js'
import { finishedWorkOps } from './rollback-target.js'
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
    offers: { opsAfterWrite: finishedWorkOps },
  })
}

import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { releaseHandlers, restorationOps } from './handlers.js'
import { memoryHandlers } from './memory-handlers.js'
import { releaseRunHandlers } from './run/handlers.js'
import { releaseKeeper } from './run/leader-run.js'
import { takeoverKeeper } from './run/takeover-keeper.js'
import { surveyHandlers } from './survey-handler.js'
import { verdictKeeper } from './verdict-keeper.js'

/** Records the releases of stacks, and executes those that clients submit. */
export function stacksManager(deps: FeatureDeps) {
  return managerFeature({
    handlers: {
      ...releaseHandlers(deps, deps.writer),
      ...releaseRunHandlers(deps),
      ...surveyHandlers(deps),
      ...memoryHandlers(deps),
    },
    keepers: [() => releaseKeeper(deps), () => verdictKeeper(deps), () => takeoverKeeper(deps)],
    offers: { opsAfterWrite: restorationOps },
  })
}

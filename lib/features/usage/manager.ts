import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { usageHandlers } from './handlers.js'
import { RestartCounter } from './restarts.js'
import { type UsageSources, UsageWatch } from './usage-watch.js'

/** The manager side of usage metrics and restart counts. Every manager collects them, not only the leader. */
export function usageManager(deps: FeatureDeps & { readonly usageSources?: UsageSources }) {
  const { store } = deps
  const usage = new UsageWatch({ ...deps, usage: deps.usageSources, view: () => store.view() })
  const restarts = new RestartCounter()
  return managerFeature({
    handlers: usageHandlers({ ...deps, usage }),
    offers: { usage, restarts },
    start() {
      // The store drops its listeners when the manager stops.
      store.onChange((changes) => restarts.apply(store.view(), changes))
      usage.start()
    },
    stop: () => usage.stop(),
  })
}

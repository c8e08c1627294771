import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { machineHandlers } from './handlers.js'
import { type HubDeps, MachineHub } from './hub/hub.js'

/** The manager side of an app's replicated state machines. Every manager runs its own replica of each. */
export function machinesManager(deps: FeatureDeps & Pick<HubDeps, 'machines'>) {
  const machineHub = new MachineHub(deps)
  return managerFeature({
    handlers: machineHandlers(deps.store, machineHub.router, deps.writer),
    offers: { machineHub },
    stop: () => machineHub.stop(),
  })
}

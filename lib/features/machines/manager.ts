import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { machineHandlers } from './handlers.js'
import { type HubDeps, MachineHub } from './hub/hub.js'

/** An app's state machines. Every manager serves its own copies. */
export function machinesManager(deps: FeatureDeps & Pick<HubDeps, 'machines'>) {
  const machineHub = new MachineHub(deps)
  return managerFeature({
    handlers: machineHandlers(deps.store, machineHub.router, deps.writer),
    offers: { machineHub },
    stop: () => machineHub.stop(),
  })
}

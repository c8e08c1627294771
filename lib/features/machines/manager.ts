import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { machineHandlers } from './handlers.js'
import { type HubWorld, MachineHub } from './hub/hub.js'

/** An app's state machines. Every manager serves its own copies. */
export function machinesManager(world: FeatureWorld & Pick<HubWorld, 'machines'>) {
  const machineHub = new MachineHub(world)
  return managerFeature({
    handlers: machineHandlers(world.store, machineHub.router, world.writer),
    offers: { machineHub },
    stop: () => machineHub.stop(),
  })
}

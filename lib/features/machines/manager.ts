import { machineHandlers } from '../../manager/control/machines.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'
import { type HubWorld, MachineHub } from '../../manager/machines/hub.js'

/** An app's state machines. Every manager serves its own copies. */
export function machinesManager(world: FeatureWorld & Pick<HubWorld, 'machines'>) {
  const machineHub = new MachineHub(world)
  return managerFeature({
    handlers: machineHandlers(world.store, machineHub.router, world.writer),
    offers: { machineHub },
    stop: () => machineHub.stop(),
  })
}

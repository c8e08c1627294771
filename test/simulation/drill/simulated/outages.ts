/** Injects temporary faults into the simulated cluster: those that destroy no data and need no operator to recover. */
import { pause } from '../../../../lib/base/pause.js'
import type { Fault } from '../steps.js'
import type { Host } from './host.js'
import type { Site } from './site.js'

/**
 * Resolves when the fault has been repaired. Each call that injects one, such as `host.killPeer()`, returns the function that
 * repairs it. `time.between` draws a seeded random duration in ms.
 */
export async function interrupt(sim: Site, fault: Fault, host: Host): Promise<void> {
  const repairAfter = async (ms: number, repair: () => void): Promise<void> => {
    await pause(sim.time.clock, ms)
    repair()
  }
  switch (fault.kind) {
    case 'restart-peer':
      if (fault.tasks === 'crash') return await repairAfter(sim.time.between(2_300, 3_500), host.killPeer())
      return await repairAfter(sim.time.between(300, 1_500), await host.stopPeer(fault.tasks))
    case 'restart-engine':
      return await repairAfter(sim.time.between(1_000, 6_000), host.stopEngine())
    case 'reboot': {
      const allowPeer = await host.stopPeer(host.usualStop)
      const repair = host.cutPower()
      allowPeer()
      return await repairAfter(sim.time.between(2_000, 10_000), repair)
    }
    case 'power-cut':
      return await repairAfter(fault.seconds * 1_000, host.cutPower())
    case 'cut-cable':
      return await repairAfter(fault.seconds * 1_000, sim.cutCable(host.name))
    case 'fill-disk':
      return await repairAfter(fault.seconds * 1_000, host.fillDisk())
    case 'registry-away':
      sim.registryOutages++
      return await repairAfter(fault.seconds * 1_000, () => sim.registryOutages--)
    case 'reinstall':
      throw new Error('a reinstall needs an operator')
  }
}

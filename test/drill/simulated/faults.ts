/** What happens to the machines, from the fault to its repair. */
import { isSkeinError } from '../../../lib/base/errors.js'
import type { Fault } from '../steps.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'
import { joinAgain, restoreCluster } from './renewals.js'

export async function inflict(operator: Operator, fault: Fault, host: Host): Promise<void> {
  const { world } = operator
  const repairAfter = async (ms: number, repair: () => void): Promise<void> => {
    await operator.sleep(ms)
    repair()
  }
  switch (fault.kind) {
    case 'restart-peer':
      if (fault.tasks === 'crash') return await repairAfter(world.time.between(2_300, 3_500), host.killPeer())
      return await repairAfter(world.time.between(300, 1_500), await host.stopPeer(fault.tasks))
    case 'restart-engine':
      return await repairAfter(world.time.between(1_000, 6_000), host.stopEngine())
    case 'reboot': {
      const allowPeer = await host.stopPeer(host.usualStop)
      const repair = host.cutPower()
      allowPeer()
      return await repairAfter(world.time.between(2_000, 10_000), repair)
    }
    case 'power-cut':
      return await repairAfter(fault.seconds * 1_000, host.cutPower())
    case 'cut-cable':
      return await repairAfter(fault.seconds * 1_000, world.cutCable(host.name))
    case 'fill-disk':
      return await repairAfter(fault.seconds * 1_000, host.fillDisk())
    case 'registry-away':
      world.registryOutages++
      return await repairAfter(fault.seconds * 1_000, () => world.registryOutages--)
    case 'reinstall': {
      const repair = host.cutPower()
      host.destroyDisk()
      await repairAfter(Math.max(operator.rejoinAfterMs, world.time.between(2_000, 10_000)), repair)
      return await replaceNode(operator, host)
    }
  }
}

/** Both lost hosts wait for one restore, which joins all hosts. */
const restoring = new WeakSet<Operator>()

/** Removes the old node and joins again. After the loss of two voters only a restore helps. */
async function replaceNode(operator: Operator, host: Host): Promise<void> {
  const { world, terminal } = operator
  const { engine } = host
  // A second reinstall of the same host takes the work over.
  const isDue = (): boolean => host.engine === engine && host.directory === undefined
  await operator.until(async () => {
    if (!isDue()) return undefined
    const lost = world.hosts.filter(({ directory }) => directory === undefined)
    if (restoring.has(operator) || (lost.length > 1 && world.leader === undefined)) {
      if (!restoring.has(operator)) {
        restoring.add(operator)
        await restoreCluster(operator)
        restoring.delete(operator)
      }
      return isDue() ? 'two managers are lost' : undefined
    }
    const { isDone, error } = await terminal.run(`node rm ${host.name}`)
    if (restoring.has(operator)) return 'the restore joins the host'
    if (isDue() && (isDone || isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) && (await joinAgain(operator, host))) return undefined
    await operator.sleep(2_000)
    return `${host.name} cannot be replaced`
  })
}

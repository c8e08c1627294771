/**
 * Injects a fault into a host of the simulated drill (a seeded chaos test), and resolves once it is repaired. A `reinstall`
 * destroys the disk, so the operator must replace the node.
 */
import { isSkeinError } from '../../../../lib/base/errors.js'
import type { Fault } from '../steps.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'
import { interrupt } from './outages.js'
import { joinAgain, restoreCluster } from './renewals.js'

export async function injectFault(operator: Operator, fault: Fault, host: Host): Promise<void> {
  const { sim } = operator
  if (fault.kind !== 'reinstall') return await interrupt(sim, fault, host)
  const repair = host.cutPower()
  sim.checker.data.destroyed(host.engine)
  host.destroyDisk()
  await operator.sleep(Math.max(operator.rejoinAfterMs, sim.time.between(2_000, 10_000)))
  repair()
  await replaceNode(operator, host)
}

/** Marks a restore in progress. If two hosts are lost, both wait for the same restore, which rejoins every host. */
const restoring = new WeakSet<Operator>()

/** Removes the old node and joins again. After the loss of two voters only a restore helps. */
async function replaceNode(operator: Operator, host: Host): Promise<void> {
  const { sim, terminal } = operator
  const { engine } = host
  // A second reinstall of the same host takes the work over.
  const needsReplacing = (): boolean => host.engine === engine && host.directory === undefined
  // `until` repeats the callback for as long as it returns a reason to keep waiting.
  await operator.until(async () => {
    if (!needsReplacing()) return undefined
    const lost = sim.hosts.filter(({ directory }) => directory === undefined)
    if (restoring.has(operator) || (lost.length > 1 && sim.leader === undefined)) {
      if (!restoring.has(operator)) {
        restoring.add(operator)
        await restoreCluster(operator)
        restoring.delete(operator)
      }
      return needsReplacing() ? 'two managers are lost' : undefined
    }
    const { isDone, error } = await terminal.run(`node rm ${host.name}`)
    if (restoring.has(operator)) return 'the restore joins the host'
    if (needsReplacing() && (isDone || isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) && (await joinAgain(operator, host)))
      return undefined
    await operator.sleep(2_000)
    return `${host.name} cannot be replaced`
  })
}

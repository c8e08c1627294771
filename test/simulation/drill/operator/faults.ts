/**
 * Injects faults into the hosts and the registry of the drill (the chaos test of examples/shop), and repairs them.
 * `journal.disturb` records the start of a fault, so that the checkers allow for its effects, and returns a function that records
 * the repair.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../site/host.js'
import type { Fault } from '../steps.js'
import type { Scene } from './changes.js'
import type { Operator } from './operator.js'
import { rejoin, replaceData, waitForData } from './remedies.js'
import { restartPeer } from './restarts.js'

/**
 * The last queued fault of each host. Power cuts and restarts run one at a time, but a cut cable or a full disk can overlap any
 * of them.
 */
const queueTails = new WeakMap<Host, Promise<unknown>>()

export async function playFault(operator: Operator, fault: Fault, scene: Scene): Promise<void> {
  const { checker, site, transcript } = operator
  const outage = (): Promise<void> => sleep(('seconds' in fault ? fault.seconds : 0) * 1_000)
  if (fault.kind === 'registry-away') {
    const repaired = checker.journal.disturb('registry', undefined, fault.kind)
    await site.registryOutages.during(outage)
    transcript.record('  the registry is back')
    return repaired()
  }
  // A fault names its host directly or by a role, such as `leader` or `db`.
  const host = scene.hostOf(fault.host)
  const play = async (): Promise<void> => {
    if (fault.kind === 'restart-peer') return await restartPeer(operator, host, fault.tasks, scene.isOverlapped === true)
    const repaired = checker.journal.disturb('host', host.name, fault.kind)
    transcript.record(`  ${host.name}: ${fault.kind}`)
    await damageAndRepair(operator, fault.kind, host, outage)
    transcript.record(`  ${host.name} is repaired`)
    repaired()
  }
  if (fault.kind === 'cut-cable' || fault.kind === 'fill-disk') return await play()
  const queued = (queueTails.get(host) ?? Promise.resolve()).then(play)
  queueTails.set(host, queued)
  await queued
}

type HostFaultKind = Exclude<Fault['kind'], 'registry-away' | 'restart-peer'>

async function damageAndRepair(operator: Operator, kind: HostFaultKind, host: Host, outage: () => Promise<void>): Promise<void> {
  switch (kind) {
    case 'restart-engine':
      await host.stopEngine()
      return await host.startEngine()
    case 'reboot':
      await host.peer.stop()
      await host.stopEngine()
      return await powerCycle(host, outage)
    case 'power-cut':
      return await powerCycle(host, outage)
    case 'cut-cable':
      host.cutCable()
      await outage()
      return host.reconnectCable()
    case 'fill-disk':
      host.disk.fill()
      await outage()
      return host.disk.freeUpSpace()
    case 'reinstall':
      return await reinstall(operator, host)
  }
}

async function powerCycle(host: Host, outage: () => Promise<void>): Promise<void> {
  await host.cutPower()
  await outage()
  await host.switchOn()
  host.peer.start()
}

/**
 * Wipes the host's disk, rejoins it, and recovers the services whose data it held. `order` is the database's data, and `cart` is
 * the cache's.
 */
async function reinstall(operator: Operator, host: Host): Promise<void> {
  // `owners` has the host of each kind of data, `targets` the destination of a move, and `ledgers` the acknowledged writes.
  const { owners, targets, ledgers } = operator.checker.data
  await host.cutPower()
  const lost = (['order', 'cart'] as const).filter((errand) => owners[errand] === host.name)
  const loss = { hosts: [host.name], startMs: performance.now() }
  // Stop expecting the writes that were on this disk, until the data has been replaced.
  for (const errand of lost) ledgers[errand].isLost = operator.checker.journal.excuse('lost data', loss) !== undefined
  host.disk.wipe()
  await sleep(operator.rejoinAfterMs)
  await host.switchOn()
  await rejoin(operator, host)
  await replaceData(operator, lost)
  // A move may have switched to this host before its task ran here.
  for (const errand of ['order', 'cart'] as const) if (targets[errand] === host.name) await waitForData(operator, errand)
}

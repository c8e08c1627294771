// Injects seeded faults into the simulated cluster of the lock, duty and queue tests: kills, stops, pauses, partitions, elections
// and clock jumps.
import { pick } from '../../../../lib/base/random.js'
import type { SimCluster, SimProcess } from '../../../unit/features/coordination/sim-cluster.js'

/**
 * Runs `workload` in every process through twelve rounds of faults, and leaves a healthy cluster with a leader.
 * @param rate The speed of the processes' clocks.
 */
export async function playFaults(cluster: SimCluster, workload: (process: SimProcess) => unknown, rate?: number): Promise<void> {
  const { random, processes } = cluster
  const ids = ['a', 'b', 'c', 'd']
  const unusedIds = ['e', 'f', 'g', 'h']
  const start = (id: string): void => void workload(cluster.start(id, rate ?? 0.97 + random() * 0.06))
  const add = (): void => {
    const id = unusedIds.shift() as string
    ids.push(id)
    start(id)
  }
  /** The node leaves for good, and its name can be given to a later process. */
  const remove = (id: string): void => {
    ids.splice(ids.indexOf(id), 1)
    processes.get(id)?.kill()
    processes.delete(id)
    unusedIds.push(id)
  }
  let term = 0
  // Elects a random process, and returns the function that stops the old leader. A process that is `stuckWith` an old leader is
  // not told.
  const elect = (): (() => void) => {
    const [old, next] = [cluster.leader, pick(random, ids)]
    cluster.elect()
    term++
    for (const [id, each] of processes) if (each.stuckWith === undefined) each.leadsIn(id === next ? term : undefined)
    return () => old.stop()
  }
  /**
   * Each function injects a fault, and returns the function that repairs it. In order: a crash and restart, a graceful restart, a
   * crash and replacement, a graceful departure, a new process, a pause, dropped packets, refused connections, a partition
   * together with the deposed leader, and a clock jump.
   */
  const faults = (id: string, victim = processes.get(id)!): (() => () => unknown)[] => [
    () => {
      victim.kill()
      return () => start(id)
    },
    () => {
      const stopped = victim.coordinator.stop().then(() => victim.kill())
      return () => cluster.settle(stopped).then(() => start(id))
    },
    () => {
      victim.kill()
      return () => {
        remove(id)
        add()
      }
    },
    () => {
      const stopped = victim.coordinator.stop()
      return async () => {
        await cluster.settle(stopped)
        remove(id)
        if (ids.length < 2) add()
      }
    },
    () => {
      if (ids.length < 6) add()
      return () => undefined
    },
    () => {
      victim.pause()
      return () => victim.resume()
    },
    () => {
      victim.network = 'cut'
      return () => Object.assign(victim, { network: 'up' })
    },
    () => {
      victim.network = 'rejected'
      victim.breakLink()
      return () => Object.assign(victim, { network: 'up' })
    },
    () => {
      victim.stuckWith = cluster.leader
      const stopOld = elect()
      return () => {
        stopOld()
        victim.stuckWith = undefined
        victim.leadsIn(undefined)
      }
    },
    () => {
      const clock = random() < 0.5 ? cluster : victim
      clock.wallShiftMs = pick(random, [-20_000, -3_000, 3_000, 86_400_000])!
      return () => Object.assign(clock, { wallShiftMs: 0 })
    },
  ]
  for (const id of ids) start(id)
  elect()()
  cluster.lossRate = 0.03
  for (let round = 0; round < 12; round++) {
    await cluster.run(random() * 2_000)
    const victims = new Set([pick(random, ids)!, pick(random, ids)!])
    const repairs = [...victims].map((id) => pick(random, faults(id))!())
    await cluster.run(random() * 5_000)
    for (const repair of repairs) await repair()
    if (round !== 8) continue
    // Everything restarts, and the managers read their snapshot.
    for (const each of processes.values()) each.kill()
    await cluster.restart()
    for (const id of ids) start(id)
    elect()()
  }
  cluster.lossRate = 0
  elect()()
}

/**
 * The faults that the pairwise tests inject into their simulated cluster between random operations. They reuse the fault
 * injection of test/simulation/drill, and hit the app, the leader, a follower or the host of the service's first task (`host: 'db'`).
 * `meanwhile` runs the overlapping operation, `outages.begin` opens a period in which the checkers tolerate certain failures, and
 * `checker.finds` reports a violation of the invariant that `promise` names.
 */
import { whyClusterUnsettled } from '../../drill/simulated/check-rest.js'
import { interrupt } from '../../drill/simulated/outages.js'
import type { Fault } from '../../drill/steps.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Operation } from './operation.js'

/** The time that tasks get to recover once the cluster is healthy again. */
const recoveryMs = 3_000
/** How long the step continues after recovery, when the fault no longer excuses failures. */
const watchMs = 7_000
/** For an election, and the detection of a lost host. */
const failoverMs = 20_000

export const faults = {
  'crash-leader': faultOf({ kind: 'restart-peer', host: 'leader', tasks: 'crash' }),
  'cut-off-leader': faultOf({ kind: 'cut-cable', host: 'leader', seconds: 6 }),
  'restart-peer': faultOf({ kind: 'restart-peer', host: 'db', tasks: 'stop-tasks' }),
  'restart-engine': faultOf({ kind: 'restart-engine', host: 'db' }),
  'power-cut': faultOf({ kind: 'power-cut', host: 'db', seconds: 12 }),
  'hang-leader-disk': hungDisk((sim) => sim.leader),
  'hang-follower-disk': hungDisk((sim) => sim.hosts.find((host) => host !== sim.leader)),
  'hang-task-disk': hungDisk((sim) => sim.firstHost),
  'long-power-cut': {
    methods: [],
    async play(sim, meanwhile) {
      const { name } = sim.firstHost
      const expectFailover = async (): Promise<void> => {
        await sim.sleep(failoverMs)
        // Tasks with data may wait for their host.
        if (!sim.setting.shape.endsWith('volume') && sim.records.newestTasks().some(({ host }) => host === name))
          sim.checker.finds({
            promise: 'due',
            kind: 'late-failover',
            hosts: [name],
            sinceMs: sim.time.nowMs - failoverMs,
            text: `a task of ${name} is not replaced`,
          })
      }
      await Promise.all([faultOf({ kind: 'power-cut', host: 'db', seconds: 25 }).play(sim, meanwhile), expectFailover()])
    },
  },
  // This fault is visible only in HTTP responses, not in the cluster state.
  'app-fails': {
    methods: [],
    async play(sim, meanwhile) {
      sim.record('FAULT the app answers with errors')
      sim.ledger.isAppFailing = true
      const recovered = sim.sleep(15_000).then(() => {
        sim.ledger.isAppFailing = false
      })
      await Promise.all([recovered, meanwhile()])
    },
  },
} satisfies Record<string, Operation>

/** Call when a host is repaired. */
export async function awaitRecovery(sim: PairSimulation): Promise<void> {
  if (!(await sim.within(60_000, () => whyClusterUnsettled(sim) === undefined)))
    sim.checker.finds({ promise: 'settling', text: `a minute after the repair, ${whyClusterUnsettled(sim)}` })
  await sim.sleep(recoveryMs)
}

function faultOf(fault: Extract<Fault, { host: unknown }>): Operation {
  return {
    methods: [],
    async play(sim, meanwhile) {
      const host = (fault.host === 'leader' ? sim.leader : undefined) ?? sim.firstHost
      const injectAndRecover = async (): Promise<void> => {
        sim.record(`FAULT ${fault.kind} ${host.name}`)
        const end = sim.outages.begin(host.name, 'fault')
        await interrupt(sim, fault, host)
        await awaitRecovery(sim)
        end()
        await sim.sleep(watchMs)
      }
      await Promise.all([injectAndRecover(), sim.sleep(sim.time.between(0, 3_000)).then(meanwhile)])
    },
  }
}

/**
 * Hangs a host's disk, and expects an alert within 20 s (`candour` is the alerting invariant). The limit is 30 s, of which a real
 * peer may need 10 for its test write.
 */
function hungDisk(choose: (sim: PairSimulation) => PairSimulation['leader']): Operation {
  return {
    methods: [],
    async play(sim, meanwhile) {
      const host = choose(sim) ?? sim.firstHost
      const { peer } = host
      // If a second fault has stopped the host or broken the quorum, the problem list reports the host differently. A list
      // becomes `stale` only after the time that an election may take.
      const isReported = async (): Promise<boolean> => {
        const { items, stale } = await sim.cluster.problems()
        return stale || sim.leader === undefined || host.peer !== peer || items.some(({ node }) => node === peer?.node)
      }
      const injectAndRecover = async (): Promise<void> => {
        if (peer === undefined) return
        sim.record(`FAULT hung disk ${host.name}`)
        const [end, unwatch] = [sim.outages.begin(host.name, 'fault'), peer.watchDisk()]
        host.isHung = true
        sim.outages.check()
        await sim.sleep(20_000)
        if (!(await isReported()))
          sim.checker.finds({ promise: 'candour', text: `the hung disk of ${host.name} is not named after 20 s` })
        host.isHung = false
        await awaitRecovery(sim)
        unwatch()
        // A restarted peer does not watch its disk in this simulation, so report the end of the stall for it.
        if (host.peer !== peer) sim.network.reportDisk(peer.node, 0)
        else if (sim.leader?.peer?.manager.store.view().node(peer.node)?.isStalled)
          sim.checker.finds({ promise: 'settling', text: `the repaired disk of ${host.name} still counts as stalled` })
        end()
        await sim.sleep(watchMs)
      }
      await Promise.all([injectAndRecover(), sim.sleep(sim.time.between(0, 15_000)).then(meanwhile)])
    },
  }
}

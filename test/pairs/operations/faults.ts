/** The drill's faults, as steps of a triple. Each hits the app, the leader, or the host of the service's first task. */
import { clusterUnrest } from '../../drill/simulated/judge-rest.js'
import { interrupt } from '../../drill/simulated/outages.js'
import type { Fault } from '../../drill/steps.js'
import type { World } from '../world/world.js'
import type { Operation } from './operation.js'

/** The time that the tasks get after the cluster is whole again. */
const recoveryMs = 3_000
/** The step lasts this much longer, and nothing is excused any more. */
const watchMs = 7_000
/** For an election, and the detection of a lost host. */
const failoverMs = 20_000

export const faults = {
  'crash-leader': faultOf({ kind: 'restart-peer', host: 'leader', tasks: 'crash' }),
  'cut-off-leader': faultOf({ kind: 'cut-cable', host: 'leader', seconds: 6 }),
  'restart-peer': faultOf({ kind: 'restart-peer', host: 'db', tasks: 'stop-tasks' }),
  'restart-engine': faultOf({ kind: 'restart-engine', host: 'db' }),
  'power-cut': faultOf({ kind: 'power-cut', host: 'db', seconds: 12 }),
  'hang-leader-disk': hungDisk((world) => world.leader),
  'hang-follower-disk': hungDisk((world) => world.hosts.find((host) => host !== world.leader)),
  'hang-task-disk': hungDisk((world) => world.firstHost),
  'long-power-cut': {
    verbs: [],
    async play(world, meanwhile) {
      const { name } = world.firstHost
      const expectFailover = async (): Promise<void> => {
        await world.sleep(failoverMs)
        // Tasks with data may wait for their host.
        if (!world.setting.shape.endsWith('volume') && world.records.newestTasks().some(({ host }) => host === name))
          world.judge.finds({
            promise: 'due',
            kind: 'late-failover',
            hosts: [name],
            sinceMs: world.time.nowMs - failoverMs,
            text: `a task of ${name} is not replaced`,
          })
      }
      await Promise.all([faultOf({ kind: 'power-cut', host: 'db', seconds: 25 }).play(world, meanwhile), expectFailover()])
    },
  },
  // No record shows this fault. Only the visitors' answers do.
  'app-fails': {
    verbs: [],
    async play(world, meanwhile) {
      world.tell('FAULT the app answers with errors')
      world.ledger.isAppFailing = true
      const mended = world.sleep(15_000).then(() => {
        world.ledger.isAppFailing = false
      })
      await Promise.all([mended, meanwhile()])
    },
  },
} satisfies Record<string, Operation>

/** Call when a host is repaired. */
export async function awaitRecovery(world: World): Promise<void> {
  if (!(await world.within(60_000, () => clusterUnrest(world) === undefined)))
    world.judge.finds({ promise: 'settling', text: `a minute after the repair, ${clusterUnrest(world)}` })
  await world.sleep(recoveryMs)
}

function faultOf(fault: Extract<Fault, { host: unknown }>): Operation {
  return {
    verbs: [],
    async play(world, meanwhile) {
      const host = (fault.host === 'leader' ? world.leader : undefined) ?? world.firstHost
      const suffer = async (): Promise<void> => {
        world.tell(`FAULT ${fault.kind} ${host.name}`)
        const end = world.outages.begin(host.name, 'fault')
        await interrupt(world, fault, host)
        await awaitRecovery(world)
        end()
        await world.sleep(watchMs)
      }
      await Promise.all([suffer(), world.sleep(world.time.between(0, 3_000)).then(meanwhile)])
    },
  }
}

/** Of the 30 s in which the disk must be named, a real peer may need 10 for its test write. */
function hungDisk(choose: (world: World) => World['leader']): Operation {
  return {
    verbs: [],
    async play(world, meanwhile) {
      const host = choose(world) ?? world.firstHost
      const { peer } = host
      // The list names the host in another way if a second fault has taken it or the quorum.
      const isNamed = async (): Promise<boolean> => {
        const { items, stale } = await world.cluster.problems()
        return stale || host.peer !== peer || items.some(({ node }) => node === peer?.node)
      }
      const suffer = async (): Promise<void> => {
        if (peer === undefined) return
        world.tell(`FAULT hung disk ${host.name}`)
        const [end, unwatch] = [world.outages.begin(host.name, 'fault'), peer.watchDisk()]
        host.isHung = true
        world.outages.look()
        await world.sleep(20_000)
        if (!(await isNamed()))
          world.judge.finds({ promise: 'candour', text: `the hung disk of ${host.name} is not named after 20 s` })
        host.isHung = false
        await awaitRecovery(world)
        unwatch()
        // A new process of that host does not watch its disk.
        if (host.peer !== peer) world.network.reportDisk(peer.node, 0)
        else if (world.leader?.peer?.manager.store.view().node(peer.node)?.isStalled)
          world.judge.finds({ promise: 'settling', text: `the repaired disk of ${host.name} still counts as stalled` })
        end()
        await world.sleep(watchMs)
      }
      await Promise.all([suffer(), world.sleep(world.time.between(0, 15_000)).then(meanwhile)])
    },
  }
}

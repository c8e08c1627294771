/**
 * Measures how long a lost machine's endpoints stay visible in service discovery. `MembershipSim` runs the real failure detector,
 * and `NetworkGossipSim` the real endpoint gossip, on one virtual clock. A resolver is a node that holds the service's endpoints.
 */
import t from 'tap'
import type { PeerMembership } from '../../../../lib/peer/membership/peer-membership.js'
import { NetworkGossipSim, serviceA } from '../discovery/network-gossip-sim.js'
import { MembershipSim, type SimulatedMember } from '../membership-sim.js'

const nodes = ['m1', 'm2', 'm3', 'w1', 'w2', 'w3', 'w4', 'w5']
/** Counted from the moment a resolver's own membership declares the machine dead. */
const cleanWithinMs = 500
/** Time limit for all of up to 100 members to detect a lost host. */
const knownWithinMs = 6_500

/** Translates between the failure detector's node ids and the names, such as `w1`, that the gossip simulation uses. */
function membershipByName(
  { membership }: SimulatedMember,
  residents: ReadonlyMap<string, SimulatedMember>,
): Pick<PeerMembership, 'member' | 'presentStart' | 'observe' | 'members'> {
  const names = new Map([...residents].map(([name, { node }]) => [node, name]))
  return {
    member: (name) => membership.member(residents.get(name)?.node ?? ''),
    presentStart: (name) => membership.presentStart(residents.get(name)?.node ?? ''),
    observe: (changed) => membership.observe((node) => changed(names.get(node) ?? node)),
    members: () => membership.members().map((view) => ({ ...view, id: (names.get(view.id) ?? view.id) as typeof view.id })),
  }
}

t.test(
  'every resolver drops a silently lost machine’s endpoints within 500 ms of its membership’s verdict (moby#35548)',
  async (t) => {
    const members = new MembershipSim(t)
    const rows = await NetworkGossipSim.open(nodes, 1, members.clock)
    const residents = new Map<string, SimulatedMember>()
    for (const name of nodes) residents.set(name, await members.add({ role: name.startsWith('m') ? 'manager' : 'worker' }))
    const residentOf = (name: string): SimulatedMember => residents.get(name) as SimulatedMember
    // Wait until all members see each other as alive.
    await members.until(() => members.isOne(), 20_000)
    for (const name of nodes) rows.process(name).networks.followMembers(membershipByName(residentOf(name), residents))
    // w1 has two tasks, so that it stays on the network when one ends. w5 has none, so it resolves nothing.
    const [lost, ended] = [await rows.runTask(serviceA, 1, 'w1'), await rows.runTask(serviceA, 2, 'w1')]
    const others = [await rows.runTask(serviceA, 3, 'w2'), await rows.runTask(serviceA, 4, 'w3')]
    others.push(await rows.runTask(serviceA, 5, 'w4'))
    const resolvers = nodes.filter((name) => name !== 'w1' && name !== 'w5')
    const tasksSeenBy = (name: string): string => rows.visibleTasks(name, 'a-service').join()
    await members.until(() => resolvers.every((name) => tasksSeenBy(name) === [lost, ended, ...others].join()), 5_000)
    // The message that deletes one row is lost together with the machine.
    rows.loses = ({ from }) => from === 'w1'
    await rows.report(ended, 'failed')
    await members.pass(100)
    for (const name of resolvers) t.ok(tasksSeenBy(name).includes(ended), `${name} has not heard that it ended`)

    members.cutOff(residentOf('w1'))
    rows.cutOff('w1')
    const lostMs = members.clock.now()
    const [knownMs, cleanMs] = [new Map<string, number>(), new Map<string, number>()]
    const checkPeer = (name: string): boolean => {
      const nowMs = members.clock.now()
      const isKnown = residentOf(name).membership.member(residentOf('w1').node)?.state === 'failed'
      if (isKnown && !knownMs.has(name)) knownMs.set(name, nowMs)
      if (tasksSeenBy(name) === others.join() && !cleanMs.has(name)) cleanMs.set(name, nowMs)
      return knownMs.has(name) && cleanMs.has(name)
    }
    // Check every resolver at every step, without stopping at the first that is not done.
    await members.until(() => resolvers.filter((name) => !checkPeer(name)).length === 0, 60_000)
    for (const name of resolvers) {
      const tookMs = (cleanMs.get(name) ?? Number.NaN) - (knownMs.get(name) ?? Number.NaN)
      t.ok(tookMs >= 0 && tookMs <= cleanWithinMs, `${name}: clean ${tookMs} ms after its verdict`)
    }
    const allMs = Math.max(...cleanMs.values()) - lostMs
    t.ok(allMs <= knownWithinMs + cleanWithinMs, `all are clean ${allMs} ms after the loss`)
    await members.pass(10_000)
    for (const name of resolvers) t.equal(tasksSeenBy(name), others.join(), `${name} does not get them back from another`)
  },
)

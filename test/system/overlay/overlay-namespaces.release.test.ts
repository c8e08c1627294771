/**
 * Tests the SWIM failure detector, in which members probe each other over UDP and gossip their verdicts, under real packet loss.
 * Each member is a process in its own Linux network namespace. An accusation of type `failed` records that one member (the
 * observer) declared another (the subject) dead. `cut` drops the packets of each [from, to] pair, and `untilComplete` waits until
 * every member sees all the others.
 */
import t from 'tap'
import { MemberGroup } from '../../../bench/overlay/group.js'
import { stopInTurn, wait } from '../../../bench/overlay/peace.js'
import { until } from '../../../bench/raft/cluster.js'
import { type Cut, namespaceSkipReason, openNamespaces } from '../../cluster/chaos/network.js'
import { filterPackets, packetFilterSkipReason } from '../../cluster/chaos/packet-filter.js'

t.setTimeout(600_000)

const members = 5
const all = Array.from({ length: members }, (_, peer) => peer)

t.test('members whose packets are filtered', { skip: namespaceSkipReason() ?? packetFilterSkipReason() ?? false }, async (t) => {
  t.setTimeout(600_000)
  const network = await openNamespaces(members)
  t.teardown(() => network.close())
  const group = await MemberGroup.form({ members, network })
  t.teardown(() => group.stop())
  const failedSince = (start: number) => group.accusations.slice(start).filter(({ type }) => type === 'failed')

  await t.test('no member is declared dead during twenty seconds of 20% packet loss', async (t) => {
    const start = group.accusations.length
    await Promise.all(all.map((peer) => filterPackets(network, peer, { lossRate: 0.2 })))
    await wait(20_000)
    await Promise.all(all.map((peer) => filterPackets(network, peer, {})))
    t.strictSame(failedSince(start), [])
  })

  await t.test('a member that can send but not receive gets no other member declared dead, and recovers', async (t) => {
    const start = group.accusations.length
    const deaf = group.members[members - 1]?.node
    const accusersOf = (isMeant: (subject: string) => boolean): Set<string> =>
      new Set(failedSince(start).flatMap(({ observer, subject }) => (isMeant(subject) ? [observer] : [])))
    await network.cut?.(all.slice(0, -1).map((peer): Cut => [peer, members - 1]))
    // By then the member's accusations have arrived, and have had just as long to take effect.
    await until('all others have declared it dead', () => accusersOf((subject) => subject === deaf).size === members - 1)
    await network.cut?.([])
    await group.untilComplete()
    const others = accusersOf((subject) => subject !== deaf)
    others.delete(deaf ?? '')
    t.strictSame([...others], [], 'no healthy member has declared another healthy one dead')
  })

  await t.test('a member that stalls for ten seconds is not declared dead', async (t) => {
    const start = group.accusations.length
    // Suspends the process of member 1 for ten seconds.
    await stopInTurn(group, group.members.slice(1, 2), 10_000, 1000)
    await group.untilComplete()
    t.strictSame(failedSince(start), [])
  })

  await t.test('with UDP blocked, members fall back to TCP streams, and still detect a crash and a join', async (t) => {
    const start = group.accusations.length
    await Promise.all(all.map((peer) => filterPackets(network, peer, { datagrams: 'drop' })))
    const streamOnly = async (): Promise<number> => {
      const counts = await Promise.all(group.members.map((member) => group.counts(member)))
      return counts.filter(({ isStreamOnly }) => isStreamOnly).length
    }
    // The last member has no peer left to test datagrams against.
    await until('all but one on streams only', async () => (await streamOnly()) >= members - 1)
    t.strictSame(failedSince(start), [])
    const victim = group.members[2]
    if (victim === undefined) throw new Error('no member 2')
    group.signal(victim, 'SIGKILL')
    const observersOfCrash = (): Set<string> => {
      const accusations = failedSince(start).filter(({ subject }) => subject === victim.node)
      return new Set(accusations.map(({ observer }) => observer))
    }
    await until('all know that it died', () => observersOfCrash().size === members - 1)
    await group.start(victim.number)
    await group.untilComplete()
    t.equal(failedSince(start).filter(({ subject }) => subject !== victim.node).length, 0)
  })
})

/**
 * Tests individual rules of the SWIM failure detector. Group tests cannot check them, because most groups do nearly as well
 * without any one rule. Members form a ring sorted by id, and each observes its five successors.
 *
 * `IsolatedMember` runs only member 1 of a group. Its `receive` and `pass` (advance time) return the packets that it sent, and
 * `triages` lists the TCP test connections that it requested. `suspect(3, 'silent', 2)` is a record in which member 2 accuses
 * member 3 of not responding.
 */
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { type MemberProfile, type MemberRecord, packetBytes, roundTripMs } from '../../../../lib/overlay/swim/index.js'
import { bucketOf } from '../../../../lib/overlay/swim/member-table.js'
import { alive, IsolatedMember, nodeId, packetsOfType, suspect } from './isolated-member.js'

/** The record with which an accused member proves that it is alive. */
const refuted = (number: number): MemberRecord => ({ ...alive(number), incarnation: 2, profile: undefined })

t.test('updates are piggybacked on pings and acks', async (t) => {
  const one = new IsolatedMember(30)
  one.receive(2, { type: 'gossip' }, [suspect(3, 'silent', 2)])
  const [ack] = packetsOfType(one.receive(4, { type: 'ping', seq: 1, digest: one.core.digest }), 'ack')
  t.ok(
    ack?.records.some(({ id }) => id === nodeId(3)),
    'on an ack',
  )
  let ping: ReturnType<IsolatedMember['pass']>[number] | undefined
  for (let number = 10; ping === undefined; number++) {
    one.receive(2, { type: 'gossip' }, [suspect(number, 'silent', 2)])
    ;[ping] = packetsOfType(one.pass(50), 'ping')
  }
  t.ok(
    ping.records.some(({ id }) => id !== ping.to),
    'on a ping',
  )
})

t.test('ring observers: an accuser sends its accusation to the suspect’s neighbours at once', async (t) => {
  const one = new IsolatedMember(40)
  let [sent, accused] = [[] as ReturnType<IsolatedMember['pass']>, 0]
  while (accused === 0) {
    sent = one.pass(1)
    accused = Number(one.core.members().find(({ state }) => state === 'suspect')?.id ?? 0)
  }
  const alreadySent = packetsOfType(sent, 'gossip').filter(({ records }) =>
    records.some(({ id, state }) => Number(id) === accused && state === 'suspect'),
  )
  const around = [-5, -4, -3, -2, -1, 1, 2, 3, 4, 5]
    .map((step) => ((accused - 1 + step + 40) % 40) + 1)
    .filter((each) => each !== 1)
  const heard = new Set(alreadySent.map(({ to }) => Number(to)))
  t.strictSame(
    around.filter((each) => !heard.has(each)),
    [],
    `those around ${accused}`,
  )
  t.ok(alreadySent[0]?.records.some(({ accusations }) => accusations.some(({ by }) => by === nodeId(1))))
})

t.test('ring observers: a member probes an accused successor at once, and other suspects in their turn', async (t) => {
  for (const [accused, isWatched] of [
    [2, true],
    [6, true],
    [7, false],
    [30, false],
  ] as const) {
    const one = new IsolatedMember(40)
    const sent = one.receive(20, { type: 'gossip' }, [suspect(accused, 'silent', 20)])
    t.equal(
      packetsOfType(sent, 'ping').some(({ to }) => to === nodeId(accused)),
      isWatched,
      `member ${accused}`,
    )
  }
})

t.test('a stall worsens a member’s health score', async (t) => {
  const one = new IsolatedMember(10)
  t.equal(one.core.healthScore, 0)
  one.stall(3_000)
  t.equal(one.core.healthScore, 1)
})

t.test('a timer started right after a clock jump is not delayed by the jump', async (t) => {
  const one = new IsolatedMember(2)
  one.nowMs += 3_600_000
  one.evidence(nodeId(2), 'reset') // before the next tick
  one.pass(10_000)
  t.not(one.stateOf(2), 'alive')
})

t.test('coordinates estimate the round-trip time to a member from its probes', async (t) => {
  const one = new IsolatedMember(2)
  const there = one.core.coordinate
  for (let round = 0; round < 60; round++) {
    let [ping] = packetsOfType(one.pass(1), 'ping')
    while (ping === undefined) [ping] = packetsOfType(one.pass(1), 'ping')
    one.pass(40)
    one.receive(2, { type: 'ack', seq: ping.message.seq, digest: one.core.digest, coordinate: there })
  }
  const other = one.core.coordinateOf(nodeId(2))
  const tripMs = other === undefined ? 0 : roundTripMs(one.core.coordinate, other)
  t.ok(tripMs > 35 && tripMs < 45, `${tripMs} ms for a trip of 40`)
})

t.test('neo4j#5667: accusers who are suspected themselves take nobody down; others do', async (t) => {
  for (const [isSuspected, state] of [
    [true, 'suspect'],
    [false, 'dead'],
  ] as const) {
    const one = new IsolatedMember(12)
    if (isSuspected) one.receive(8, { type: 'gossip' }, [suspect(6, 'silent', 8), suspect(7, 'silent', 8)])
    // Refused connections from two credible accusers ("witnesses") are enough to declare a member dead almost at once.
    one.receive(8, { type: 'gossip' }, [suspect(5, 'refused', 6, 7)])
    one.pass(500)
    t.equal(one.stateOf(5), state)
  }
})

t.test('consul#5928: an accuser refuted by five members does not count as a witness for a minute', async (t) => {
  for (const [wrong, state] of [
    [[2, 3, 4, 5, 6], 'suspect'],
    [[2, 3, 4, 5], 'dead'],
  ] as const) {
    const one = new IsolatedMember(12)
    for (const number of wrong) {
      one.receive(9, { type: 'gossip' }, [suspect(number, 'silent', 9)])
      one.receive(number, { type: 'gossip' }, [refuted(number)])
    }
    one.receive(8, { type: 'gossip' }, [suspect(7, 'refused', 8, 9)])
    one.pass(500)
    t.equal(one.stateOf(7), state, `${wrong.length} objected`)
  }
})

t.test('serf#627: when it is our own network that fails, silence is held against nobody', async (t) => {
  // The number of members suspected if every test connection fails with a local error, or times out (`silent`).
  const suspected = (saw: 'local' | 'silent'): number => {
    const one = new IsolatedMember(10)
    for (let ms = 0; ms < 10_000; ms++) {
      one.pass(1)
      for (const peer of one.triages.splice(0)) one.evidence(peer as NodeId, saw)
    }
    return one.core.members().filter(({ state }) => state !== 'alive').length
  }
  t.equal(suspected('local'), 0)
  t.ok(suspected('silent') > 0, 'timeouts do lead to suspicions')
})

t.test('a witnessed death in a bulk sync is accepted unless a dead member has returned', async (t) => {
  const dead = (...by: readonly number[]): MemberRecord => ({ ...suspect(20, 'silent', ...by), state: 'dead' })
  const bulkRecords = Array.from({ length: 10 }, (_, at): MemberRecord => ({ ...alive(21 + at), profile: undefined }))
  const isProbed = (sent: ReturnType<IsolatedMember['receive']>): boolean =>
    packetsOfType(sent, 'ping').some(({ to }) => to === nodeId(20))

  const undivided = new IsolatedMember(40)
  t.notOk(isProbed(undivided.receive(8, { type: 'share' }, [dead(8, 9), ...bulkRecords])))
  t.equal(undivided.stateOf(20), 'dead', 'two witnesses')
  t.equal(undivided.core.load.rumours, 0, 'and it is not passed on: it is old')

  const unproven = new IsolatedMember(40)
  t.ok(
    isProbed(unproven.receive(8, { type: 'share' }, [dead(8), ...bulkRecords])),
    'with one witness, the accused is probed instead',
  )
  t.equal(unproven.stateOf(20), 'alive')

  // After a partition, the other side reports our live members as dead, with witnesses, just like real deaths.
  const reunited = new IsolatedMember(40)
  reunited.receive(8, { type: 'gossip' }, [{ ...suspect(30, 'silent', 8, 9), state: 'dead' }])
  reunited.receive(8, { type: 'gossip' }, [refuted(30)])
  t.ok(
    isProbed(reunited.receive(8, { type: 'share' }, [dead(8, 9), ...bulkRecords])),
    'after a partition, the accused is probed instead',
  )
  t.equal(reunited.stateOf(20), 'alive')
  reunited.receive(8, { type: 'gossip' }, [dead(8, 9)])
  t.equal(reunited.stateOf(20), 'dead', 'the verdict is accepted as a rumour')

  const calledDead = new IsolatedMember(40)
  calledDead.receive(8, { type: 'gossip' }, [{ ...suspect(1, 'silent', 8, 9), state: 'dead' }])
  calledDead.receive(8, { type: 'share' }, [dead(8, 9), ...bulkRecords])
  t.equal(calledDead.stateOf(20), 'alive', 'a member declared dead infers a partition')

  const restarted = new IsolatedMember(40)
  restarted.receive(8, { type: 'gossip' }, [{ ...suspect(30, 'silent', 8, 9), state: 'dead' }])
  restarted.receive(8, { type: 'gossip' }, [{ ...alive(30), epoch: 2 }])
  restarted.receive(8, { type: 'share' }, [dead(8, 9), ...bulkRecords])
  t.equal(restarted.stateOf(20), 'dead', 'a restart of a dead member is no sign of a healed partition')
})

// Anti-entropy repairs differences between member tables. A `sync` carries a hash for each bucket of members, and is answered
// with `briefs`, summaries of the records in the buckets that differ. `pull` then requests full records, and `share` sends them.
t.test('anti-entropy: every bucket is sent complete and within the packet limit, at any group size', async (t) => {
  const size = 3_000
  for (const requested of [1, 16, 256]) {
    const one = new IsolatedMember(size)
    const response = packetsOfType(one.receive(2, { type: 'sync', buckets: new Uint32Array(requested) }), 'briefs')
    t.ok(Math.max(...response.map(packetBytes)) <= 1_200, 'no packet is too long')
    const sent = new Set<NodeId>()
    for (const { message } of response) {
      const { count, buckets, briefs } = message
      t.ok(briefs.every(({ id }) => buckets.includes(bucketOf(id, count))))
      for (const { id } of briefs) sent.add(id)
    }
    t.equal(sent.size, size, `${requested} asked for`)

    // The receiver pulls the records it lacks and sends those the peer lacks, which here is only its own.
    const newcomer = new IsolatedMember(1)
    const [wanted, offered] = [new Set<NodeId>(), new Set<NodeId>()]
    newcomer.receive(2, { type: 'gossip' }, [alive(2)])
    newcomer.receive(2, { type: 'gossip' }, [alive(size + 1)])
    newcomer.requestSync(2)
    for (const { message } of response)
      for (const packet of newcomer.receive(2, message)) {
        if (packet.message.type === 'pull') for (const id of packet.message.ids) wanted.add(id)
        if (packet.message.type === 'share') for (const { id } of packet.records) offered.add(id)
      }
    t.equal(wanted.size, size - 2)
    t.strictSame([...offered], [nodeId(size + 1)])
  }
})

t.test('anti-entropy: after a partition the sides probe the accused instead of exchanging verdicts', async (t) => {
  const dead = (number: number): MemberRecord => ({ ...suspect(number, 'silent', 8, 9), state: 'dead' })
  // The other side considers member 20 dead and member 25 alive. We consider 20 alive and 25 dead.
  const briefs = Array.from({ length: 40 }, (_, at) => (at + 1 === 20 ? { ...alive(20), state: 'dead' as const } : alive(at + 1)))
  const meet = (isReunion: boolean): ReturnType<IsolatedMember['receive']> => {
    const one = new IsolatedMember(40)
    one.receive(8, { type: 'gossip' }, [dead(25), dead(30)])
    one.receive(8, { type: 'gossip' }, [isReunion ? refuted(30) : { ...alive(30), epoch: 2 }])
    one.pass(2_000)
    one.requestSync(8)
    return one.receive(8, { type: 'briefs', count: 1, buckets: [0], briefs })
  }
  const numbersOf = (ids: Iterable<NodeId>): number[] => [...ids].map(Number)
  const wanted = (sent: ReturnType<typeof meet>): number[] =>
    numbersOf(packetsOfType(sent, 'pull').flatMap(({ message }) => message.ids))
  const offered = (sent: ReturnType<typeof meet>): number[] =>
    numbersOf(packetsOfType(sent, 'share').flatMap(({ records }) => records.map(({ id }) => id)))

  const [usual, reunion] = [meet(false), meet(true)]
  t.ok(wanted(usual).includes(20) && offered(usual).includes(25), 'verdicts are synced like other records')
  t.notOk(wanted(reunion).includes(20) || offered(reunion).includes(25))
  for (const number of [20, 25]) {
    const sent = reunion.filter(({ to, records }) => Number(to) === number && records.some(({ state }) => state === 'dead'))
    t.ok(sent.length > 0, `${number} is asked, and told what is said of it`)
  }
})

t.test('anti-entropy: a steady trickle of updates does not postpone a sync forever', async (t) => {
  const one = new IsolatedMember(200)
  one.pass(1_000)
  let requests = 0
  for (let round = 0; round < 60; round++) {
    const sent = [
      ...one.receive(8, { type: 'ping', seq: round, digest: 1 }),
      ...one.receive(8, { type: 'gossip' }, [{ ...alive(20 + round), incarnation: 2, profile: undefined }]),
      ...one.pass(100),
    ]
    requests += packetsOfType(sent, 'sync').length
  }
  t.ok(requests >= 1 && requests <= 4, `${requests} times in six seconds`)
})

t.test('rumours go to suspects only if no other member is available', async (t) => {
  const others = [4, 5, 6] // the successors that it observes
  const one = new IsolatedMember(40)
  one.receive(
    2,
    { type: 'gossip' },
    others.map((number) => suspect(number, 'silent', 2, 3)),
  )
  const sent = one.pass(3_000)
  const toThem = sent.filter(({ to, message }) => others.includes(Number(to)) && message.type !== 'ack')
  t.ok(toThem.length > 0, 'the suspects are probed')
  t.ok(
    toThem.every(({ to, records }) => records.every(({ id }) => id === to)),
    'each suspect is sent only the rumour about itself',
  )
  const pair = new IsolatedMember(2)
  pair.receive(2, { type: 'gossip' }, [suspect(2, 'silent', 2)])
  t.ok(packetsOfType(pair.pass(1_000), 'gossip').length > 0)
})

t.test('a neighbour that restarts at a new address before it is suspected is linked at that address', async (t) => {
  const one = new IsolatedMember(4)
  t.same(one.neighbours, ['h2:1', 'h3:1', 'h4:1'])
  const moved = (number: number, address: string): MemberRecord => {
    const { profile, ...rest } = alive(number)
    return { ...rest, epoch: 2, profile: { ...(profile as MemberProfile), address } }
  }
  one.receive(2, { type: 'gossip' }, [moved(3, 'elsewhere:1')])
  t.same(one.neighbours, ['h2:1', 'elsewhere:1', 'h4:1'])
  // The record arrives before the profile. The old address stays in use until then.
  one.receive(2, { type: 'gossip' }, [{ ...alive(4), epoch: 2, profile: undefined }])
  t.same(one.neighbours, ['h2:1', 'elsewhere:1', 'h4:1'])
  one.receive(2, { type: 'share' }, [moved(4, 'there:1')])
  t.same(one.neighbours, ['h2:1', 'elsewhere:1', 'there:1'])
})

// A relay pings a target on behalf of the member that sends it a `ping-req`.
t.test('a relay that cannot ping sends a nack at once, and a busy relay is free within ten seconds', async (t) => {
  const one = new IsolatedMember(10)
  const request = (seq: number, target: NodeId, remainingMs = 65_535): ReturnType<IsolatedMember['receive']> =>
    one.receive(2, { type: 'ping-req', seq, target, remainingMs })
  const nacks = (sent: ReturnType<typeof request>): number[] => packetsOfType(sent, 'nack').map(({ message }) => message.seq)
  t.same(nacks(request(1, nodeId(99))), [1], 'the target is unknown')
  for (let seq = 2; seq < 2 + 1_024; seq++) t.same(nacks(request(seq, nodeId(3))), [])
  t.same(nacks(request(5_000, nodeId(3))), [5_000], 'too many requests are pending')
  one.pass(10_000)
  t.same(nacks(request(5_001, nodeId(3))), [], 'it pings')
})

t.test('a refusal counts only if this member or another accuser could connect before', async (t) => {
  const refusedBy = (...by: readonly number[]): IsolatedMember => {
    const one = new IsolatedMember(40)
    if (by.length > 0) one.receive(8, { type: 'gossip' }, [suspect(2, 'refused', ...by)])
    one.evidence(nodeId(2), 'refused')
    one.pass(150)
    return one
  }
  t.equal(refusedBy().stateOf(2), 'alive', 'our refusal alone does not count, as the member may be undialable')
  t.equal(refusedBy(8).stateOf(2), 'dead', 'our refusal confirms that of another accuser')
  const watcher = new IsolatedMember(40)
  watcher.receive(8, { type: 'gossip' }, [suspect(2, 'refused', 8)])
  t.ok(watcher.triages.includes(nodeId(2)), 'an observer probes at once')
  watcher.receive(
    8,
    { type: 'gossip' },
    Array.from({ length: 30 }, (_, at) => ({ ...suspect(2, 'refused', 8), incarnation: at + 2 })),
  )
  t.equal(watcher.triages.filter((id) => id === nodeId(2)).length, 1, 'once for each probe, whatever is said meanwhile')
  const other = new IsolatedMember(40)
  other.receive(8, { type: 'gossip' }, [suspect(20, 'refused', 8)])
  t.notOk(other.triages.includes(nodeId(20)), 'a member that does not observe the suspect makes no test connection')
})

t.test('a member whose host accepts connections is pinged once more before it is marked degraded', async (t) => {
  const one = new IsolatedMember(10)
  while (one.triages.length === 0) one.pass(1)
  const [peer] = one.triages.splice(0) as [NodeId]
  t.ok(packetsOfType(one.evidence(peer, 'accepting'), 'ping').some(({ to }) => to === peer))
  one.pass(1_000)
  t.equal(one.core.member(peer)?.state, 'degraded', 'and is, when it does not answer that either')
})

t.test('an unroutable or unresolvable host is suspected when relays show that our network works', async (t) => {
  const one = new IsolatedMember(10)
  for (let ms = 0; ms < 10_000; ms++) {
    for (const { to, message } of packetsOfType(one.pass(1), 'ping-req'))
      one.receive(Number(to), { type: 'nack', seq: message.seq })
    for (const peer of one.triages.splice(0)) one.evidence(peer, 'local')
  }
  t.ok(one.core.members().some(({ state }) => state === 'suspect'))
})

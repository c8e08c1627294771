/**
 * Tests that SWIM membership packets from a member with a stolen key never crash a process, exhaust memory or do lasting damage.
 * A member overrides a false record of itself with a higher incarnation, or with a higher epoch, which normally counts its
 * restarts. A `pull` requests member records, and a `share` delivers them. A digest is a hash of the member table.
 *
 * `OverlaySim` simulates a whole group in virtual time. `IsolatedMember(n)` runs only member 1 of n: its `receive(from, message)`
 * returns the packets that it sent, and `pass` advances time.
 */
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { pick, type Random, randomBelow, seededRandom } from '../../../../lib/base/random.js'
import { coordinateMaxMs, originCoordinate, updateCoordinate } from '../../../../lib/overlay/swim/coordinate.js'
import {
  type MemberRecord,
  resolveSwimOptions,
  SwimCore,
  type SwimMessage,
  type SwimPacket,
} from '../../../../lib/overlay/swim/index.js'
import { numberMax } from '../../../../lib/overlay/swim/member.js'
import { decodePacket, encodePacket } from '../../../../lib/overlay/swim/swim-codec.js'
import { OverlaySim } from '../../../unit/lab/sim/overlay/index.js'
import { alive, IsolatedMember, nodeId, packetsOfType } from '../../../unit/overlay/swim/isolated-member.js'

const idOf = (number: number): NodeId => `m${String(number).padStart(11, '0')}` as NodeId
const [victim, thief] = [idOf(0), idOf(1)]

function record(id: NodeId, more: Partial<MemberRecord> = {}): MemberRecord {
  const profile = { version: 1, address: '10.0.0.9:7946', lanes: 'both', meta: new Uint8Array(0) } as const
  return { id, epoch: 1, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [], ...more }
}

function packet(to: NodeId, message: SwimMessage, records: readonly MemberRecord[] = []): SwimPacket {
  return { to, from: thief, epoch: 1, incarnation: 1, message, records }
}

/**
 * Starts the victim, linked to the thief. `hear` delivers a packet from the thief. Packets in both directions are encoded and
 * decoded.
 */
function startVictim() {
  const core = new SwimCore({
    id: victim,
    epoch: 1,
    address: '10.0.0.1:7946',
    options: resolveSwimOptions(),
    random: seededRandom(1),
  })
  let nowMs = 0
  const sent: SwimPacket[] = []
  const applyEffects = (effects: ReturnType<SwimCore['tick']>): void => {
    for (const effect of effects) if (effect.type === 'send') sent.push(decodePacket(encodePacket(effect.packet)))
  }
  applyEffects(core.start(nowMs))
  applyEffects(core.evidence(nowMs, thief, 'linked'))
  const hear = (message: SwimMessage, records: readonly MemberRecord[] = []): void =>
    applyEffects(core.receive(nowMs, decodePacket(encodePacket(packet(victim, message, records))), 'link'))
  hear({ type: 'gossip' }, [record(thief)])
  return {
    core,
    sent,
    hear,
    /** Advances time, running every timer that falls due. */
    run(forMs: number): void {
      const endMs = nowMs + forMs
      while (core.wakeAtMs <= endMs) {
        nowMs = Math.max(nowMs, core.wakeAtMs)
        applyEffects(core.tick(nowMs))
      }
      nowMs = endMs
    },
  }
}

t.test('a member whose incarnation numbers are exhausted by a forgery starts a new epoch', async (t) => {
  for (const fields of [
    { incarnation: numberMax, state: 'suspect' },
    { incarnation: numberMax, profileVersion: numberMax },
  ] as const) {
    const { core, hear, run, sent } = startVictim()
    hear({ type: 'gossip' }, [record(victim, { ...fields, profile: undefined })])
    run(3_000)
    t.match(core.member(victim), { epoch: 2, incarnation: 1, state: 'alive', address: '10.0.0.1:7946' })
    t.ok(
      sent.some(({ epoch }) => epoch === 2),
      'it announces the new epoch',
    )
  }
  const { core, hear, run } = startVictim()
  hear({ type: 'gossip' }, [record(victim, { epoch: numberMax })])
  run(3_000)
  t.equal(core.member(victim)?.epoch, 1, 'a forgery with the highest epoch cannot be exceeded, so the epoch stays')
})

t.test('a member that keeps receiving forged later epochs of itself survives and refutes once a second', async (t) => {
  const { core, hear, run } = startVictim()
  for (let round = 0; round < 100; round++) {
    hear({ type: 'gossip' }, [record(victim, { epoch: 1_000 + round * 10 })])
    run(100)
  }
  const { epoch = 0, state } = core.member(victim) ?? {}
  t.equal(state, 'alive')
  t.ok(epoch > 1_000 && epoch % 10 === 1, `epoch ${epoch}: one above what was said`)
})

t.test('a member corrects a forged address by announcing its real address again', async (t) => {
  const sim = new OverlaySim({ members: 12, seed: 1 })
  sim.run(2_000)
  const before = sim.core(0).member(sim.idOf(5))?.address
  const known = sim.core(0).record(sim.idOf(5)) as MemberRecord
  const forged = {
    ...known,
    profileVersion: 900,
    profile: { version: 900, address: '6.6.6.6:1', lanes: 'both', meta: new Uint8Array(0) },
  }
  for (const index of [0, 3, 8]) {
    const sent = { ...packet(sim.idOf(index), { type: 'gossip' }, [forged as MemberRecord]), from: sim.idOf(1) }
    sim.command(index, (core, nowMs) => core.receive(nowMs, sent, 'datagram'))
  }
  t.equal(sim.core(0).member(sim.idOf(5))?.address, '6.6.6.6:1', 'believed at first')
  sim.run(15_000)
  for (const index of sim.live()) t.equal(sim.core(index).member(sim.idOf(5))?.address, before)
  t.ok(sim.isConverged)
})

t.test('forged members cannot grow the member table beyond its limit', async (t) => {
  const { core, hear } = startVictim()
  for (let from = 2; from < 40_000; from += 500) {
    const records = Array.from({ length: 500 }, (_each, at) => record(idOf(from + at), { profile: undefined }))
    hear({ type: 'share' }, records)
  }
  t.equal(core.members().length, 32_768)
})

t.test('a pull that names one member thousands of times gets one record', async (t) => {
  const { hear, sent } = startVictim()
  const before = sent.length
  hear({ type: 'pull', ids: new Array<NodeId>(7_000).fill(victim) })
  const shared = sent.slice(before).flatMap(({ records }) => records)
  t.equal(shared.length, 1)
})

// Acks carry network coordinates, from which members estimate round-trip times.
t.test('out-of-range coordinates are refused, and our own coordinate stays in range', async (t) => {
  const ack = (value: number): SwimMessage => ({
    type: 'ack',
    seq: 1,
    digest: 0,
    coordinate: { position: new Array<number>(8).fill(value), heightMs: 0, error: 0 },
  })
  t.throws(() => decodePacket(encodePacket(packet(victim, ack(3e38)))), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  const random = seededRandom(2)
  let own = originCoordinate
  for (let round = 0; round < 10_000; round++) {
    const edge = random() < 0.5 ? coordinateMaxMs : -coordinateMaxMs
    own = updateCoordinate(
      own,
      { position: new Array<number>(8).fill(edge), heightMs: coordinateMaxMs, error: 0 },
      random() * 60_000,
      random,
    )
  }
  const fields = { type: 'ack', seq: 1, digest: 0, coordinate: own } as const
  t.doesNotThrow(() => decodePacket(encodePacket(packet(victim, fields))))
})

t.test('a packet with an invalid address is refused', async (t) => {
  for (const address of [' ', 'nowhere', 'a b:1', '127.0.0.1:99999', 'http://x:1']) {
    const { profile } = record(thief)
    const bytes = encodePacket(packet(victim, { type: 'gossip' }, [record(thief, { profile: { ...profile, address } as never })]))
    t.throws(() => decodePacket(bytes), { code: 'ERR_SKEIN_BAD_MESSAGE' }, address)
  }
})

t.test('a packet with an address in invalid UTF-8 is refused, because relaying would enlarge it', async (t) => {
  const { profile } = record(thief)
  const address = `${'x'.repeat(200)}:1`
  const bytes = Buffer.from(
    encodePacket(packet(victim, { type: 'gossip' }, [record(thief, { profile: { ...profile, address } as never })])),
  )
  t.doesNotThrow(() => decodePacket(bytes))
  bytes.fill(0xff, bytes.indexOf(address), bytes.indexOf(address) + 200)
  t.throws(() => decodePacket(bytes), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

// Briefs are summaries of member records, sent in response to a sync request.
t.test('unsolicited and excess briefs are ignored', async (t) => {
  const size = 1_000
  const one = new IsolatedMember(size)
  const all = { type: 'briefs', count: 1, buckets: [0], briefs: [] } as const
  const offered = (): number => packetsOfType(one.receive(2, all), 'share').flatMap(({ records }) => records).length
  t.equal(offered(), 0)
  one.requestSync(2)
  t.equal(offered(), size, 'once for each time it was asked')
  t.equal(offered(), 0)
  one.requestSync(2)
  one.pass(11_000)
  t.equal(offered(), 0, 'briefs that arrive long after the request are ignored')
})

t.test('pings with a differing digest are not answered with old rumours forever', async (t) => {
  const one = new IsolatedMember(20)
  const sent = (): number => {
    let records = 0
    for (let seq = 0; seq < 100; seq++)
      for (const sent of packetsOfType(one.receive(3, { type: 'ping', seq, digest: 1 }), 'gossip')) records += sent.records.length
    return records
  }
  t.equal(sent(), 0)
  one.receive(2, { type: 'gossip' }, [{ ...alive(7), incarnation: 2 }])
  one.pass(5_000)
  t.ok(sent() > 0, 'a member that may have missed the last rumours is sent them')
  // No member answers, so updates continue for a while.
  one.pass(900_000)
  t.equal(sent(), 0)
})

t.test('packets from unknown members leave no state behind', async (t) => {
  const one = new IsolatedMember(3)
  one.receive(99, { type: 'nack', seq: 1 })
  t.equal(one.core.heardMs(nodeId(99)), undefined)
  one.receive(2, { type: 'nack', seq: 1 })
  t.equal(one.core.heardMs(nodeId(2)), 0)
})

t.test('a profile change spreads even after a forgery exhausted the incarnation numbers', async (t) => {
  const { core, hear, run, sent } = startVictim()
  hear({ type: 'gossip' }, [record(victim, { incarnation: numberMax - 1, state: 'suspect', profile: undefined })])
  run(1_000)
  t.match(core.member(victim), { epoch: 1, incarnation: numberMax })
  core.update(10_000, { meta: new Uint8Array([7]) })
  t.match(core.member(victim), { epoch: 2, incarnation: 1, meta: new Uint8Array([7]) })
  const before = sent.length
  run(15_000)
  t.ok(
    sent
      .slice(before)
      .some(({ records }) => records.some(({ id, epoch, profile }) => id === victim && epoch === 2 && profile?.meta[0] === 7)),
  )
})

t.test('all members recover from forged accusations once the forger stops', async (t) => {
  const sim = new OverlaySim({ members: 16, seed: 3 })
  sim.run(2_000)
  const liar = 4
  for (let round = 0; round < 30; round++) {
    for (const index of sim.live()) {
      if (index === liar) continue
      const lies = sim
        .live()
        .filter((each) => each !== liar && each !== index)
        .map((each): MemberRecord => {
          const accusations = [1, 2].map((step) => ({ by: sim.idOf((each + step) % 16), saw: 'refused' }) as const)
          return { ...(sim.core(index).record(sim.idOf(each)) as MemberRecord), state: 'dead', accusations, profile: undefined }
        })
      const sent = { ...packet(sim.idOf(index), { type: 'gossip' }, lies), from: sim.idOf(liar) }
      sim.command(index, (core, nowMs) => core.receive(nowMs, sent, 'link'))
    }
    sim.run(1_000)
  }
  t.ok(
    sim.runUntil(() => sim.isConverged && sim.core(0).hereCount === 16, 30_000),
    'all are together again',
  )
})

/** A well-formed packet of any type, with boundary values for its numbers. */
function randomPacket(random: Random): SwimPacket {
  const number = (): number => pick(random, [0, 1, 2, 3, 7, 100, 0xffff, 2 ** 31, numberMax - 1, numberMax]) as number
  const id = (): NodeId => idOf(randomBelow(random, 12))
  const some = <T>(make: () => T): T[] => Array.from({ length: randomBelow(random, 6) }, make)
  const brief = () => ({
    id: id(),
    epoch: Math.max(1, number()),
    incarnation: Math.max(1, number()),
    state: pick(random, ['alive', 'suspect', 'dead', 'left'] as const) as MemberRecord['state'],
    profileVersion: number(),
  })
  const full = (): MemberRecord => {
    const fields = brief()
    const accusations = some(() => ({
      by: id(),
      saw: pick(random, ['silent', 'accepting', 'refused'] as const) as 'silent',
    })).slice(0, 5)
    const profile = { version: fields.profileVersion, address: '10.9.9.9:1', lanes: 'stream', meta: new Uint8Array(9) } as const
    return { ...fields, accusations, profile: random() < 0.5 ? profile : undefined }
  }
  const edge = (): number => (random() - 0.5) * 2 * coordinateMaxMs
  const coordinate = { position: Array.from({ length: 8 }, edge), heightMs: Math.abs(edge()), error: random() * 3 }
  const messages: readonly SwimMessage[] = [
    { type: 'ping', seq: number(), digest: number() },
    { type: 'ack', seq: number(), digest: number(), coordinate },
    { type: 'ping-req', seq: number(), target: id(), remainingMs: randomBelow(random, 65_536) },
    { type: 'heard', seq: number() },
    { type: 'nack', seq: number() },
    { type: 'gossip' },
    { type: 'share' },
    { type: 'sync', buckets: Uint32Array.from({ length: 2 ** randomBelow(random, 9) }, number) },
    { type: 'briefs', count: 16, buckets: some(() => randomBelow(random, 16)), briefs: some(brief) },
    { type: 'pull', ids: some(id) },
  ]
  return {
    to: victim,
    from: random() < 0.7 ? thief : id(),
    epoch: Math.max(1, number()),
    incarnation: Math.max(1, number()),
    message: pick(random, messages) as SwimMessage,
    records: some(full),
  }
}

t.test('a member survives 20,000 well-formed random packets and sends only valid packets', async (t) => {
  const random = seededRandom(Number(process.env.SKEIN_FUZZ_SEED ?? 7))
  const options = resolveSwimOptions()
  let core = new SwimCore({ id: victim, epoch: 1, address: '10.0.0.1:7946', options, random })
  let nowMs = 0
  const checkSentPackets = (effects: ReturnType<SwimCore['tick']>): void => {
    for (const effect of effects) if (effect.type === 'send') decodePacket(encodePacket(effect.packet))
  }
  checkSentPackets(core.start(nowMs))
  for (let round = 0; round < 20_000; round++) {
    nowMs += randomBelow(random, 50)
    checkSentPackets(core.receive(nowMs, decodePacket(encodePacket(randomPacket(random))), random() < 0.5 ? 'link' : 'datagram'))
    if (random() < 0.2)
      checkSentPackets(
        core.evidence(
          nowMs,
          idOf(randomBelow(random, 12)),
          pick(random, ['linked', 'reset', 'refused', 'silent', 'accepting'] as const) as 'linked',
        ),
      )
    if (core.wakeAtMs <= nowMs) checkSentPackets(core.tick(nowMs))
    if (round % 500 !== 499) continue
    t.equal(core.member(victim)?.state, 'alive')
    t.ok(core.members().length <= 12)
    core = new SwimCore({ id: victim, epoch: 1, address: '10.0.0.1:7946', options, random })
    checkSentPackets(core.start(nowMs))
  }
})

/**
 * Tests how SWIM membership updates (rumours) spread: in one immediate wave despite other rumours, at a bounded rate, and again
 * to members that missed them. A digest is a hash of a member's table, and a sync repairs the differences between two tables.
 *
 * `OverlaySim` simulates a group in virtual time. Its `runUntil` returns the elapsed milliseconds, or undefined on timeout.
 */
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { originCoordinate } from '../../../../lib/overlay/swim/coordinate.js'
import {
  type MemberRecord,
  Roster,
  resolveSwimOptions,
  SwimCore,
  type SwimEffect,
  type SwimMessage,
  type SwimPacket,
} from '../../../../lib/overlay/swim/index.js'
import { broadcast, detectDeath, healPartition, OverlaySim, restartAll, restartOne } from '../../../unit/lab/sim/overlay/index.js'
import { alive, IsolatedMember } from '../../../unit/overlay/swim/isolated-member.js'

const seeds = Array.from({ length: 10 }, (_, index) => index + 1)
const options = resolveSwimOptions()

function nodeId(number: number): NodeId {
  return number.toString(36).padStart(12, '0') as NodeId
}

function record(number: number, change: Partial<MemberRecord> = {}): MemberRecord {
  const profile = { version: 1, address: `h${number}:1`, lanes: 'both', meta: new Uint8Array() } as const
  return { id: nodeId(number), epoch: 1, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [], ...change }
}

/** Member 1 of `members`, already running. */
function startedCore(members: number): SwimCore {
  const roster = new Roster(Array.from({ length: members }, (_, index) => record(index + 1)))
  const core = new SwimCore({ id: nodeId(1), epoch: 1, address: 'h1:1', options, random: seededRandom(1), roster })
  core.start(0)
  return core
}

function packet(from: number, message: SwimMessage, records: readonly MemberRecord[] = []): SwimPacket {
  return { to: nodeId(1), from: nodeId(from), epoch: 1, incarnation: 1, message, records }
}

/** Runs the timers until `untilMs`, with all members except the dead answering pings. Returns the effects with their times. */
function elapse(core: SwimCore, untilMs: number): { readonly atMs: number; readonly effect: SwimEffect }[] {
  const done: { atMs: number; effect: SwimEffect }[] = []
  while (core.wakeAtMs <= untilMs) {
    const atMs = core.wakeAtMs
    const effects = core.tick(atMs)
    for (const effect of effects) {
      done.push({ atMs, effect })
      if (effect.type !== 'send' || effect.packet.message.type !== 'ping') continue
      const { to, message } = effect.packet
      if (core.record(to)?.state === 'dead') continue
      const ack: SwimMessage = { type: 'ack', seq: message.seq, digest: core.digest, coordinate: originCoordinate }
      core.receive(atMs, { to: nodeId(1), from: to, epoch: 1, incarnation: 1, message: ack, records: [] }, 'datagram')
    }
  }
  return done
}

function sent(effects: readonly SwimEffect[], type: SwimMessage['type']): SwimPacket[] {
  return effects.flatMap((effect) => (effect.type === 'send' && effect.packet.message.type === type ? [effect.packet] : []))
}

t.test('without packet loss, the first wave reaches every member within 100 ms for every seed', async (t) => {
  for (const members of [30, 100, 300]) {
    // `broadcast` changes one member's metadata, and `detectDeath` kills one process. `firstMs` and `allMs` are the times until
    // the first member and all members know.
    const spreadTimes = seeds.map((seed) => broadcast({ members, seed }).allMs ?? Number.POSITIVE_INFINITY)
    t.ok(Math.max(...spreadTimes) <= 100, `${members}: news known to all after ${spreadTimes.join(', ')} ms`)
    const deaths = seeds.slice(0, 5).map((seed) => detectDeath({ members, seed }, 'process'))
    const spread = deaths.map(({ firstMs = 0, allMs = Number.POSITIVE_INFINITY }) => allMs - firstMs)
    t.ok(
      Math.max(...spread) <= 100,
      `${members}: a death that one knows of is known to all after ${spread.map(Math.round).join(', ')} ms`,
    )
  }
})

t.test('an update does not wait for the previous update’s round', async (t) => {
  // The process returns just after the rumour of its death has spread.
  const took = seeds.map((seed) => restartOne({ members: 100, seed }) ?? Number.POSITIVE_INFINITY)
  t.ok(Math.max(...took) <= 100, `taken by all after ${took.join(', ')} ms`)
})

t.test('two hundred updates a second are batched into fewer packets', async (t) => {
  const sim = new OverlaySim({ members: 30, seed: 1 })
  sim.run(1000)
  const before = sim.sent.packets
  for (let at = 0; at < 1000; at++)
    sim.after(at * 5, () => sim.command(0, (core, nowMs) => core.update(nowMs, { meta: Buffer.from(`${at}`) })))
  sim.run(5000)
  const packetsPerSecond = (sim.sent.packets - before) / 30 / 5
  t.ok(packetsPerSecond > 15, `the rounds go on: ${packetsPerSecond} packets a second from each`)
  t.ok(packetsPerSecond < 50, `and no faster than their bound: ${packetsPerSecond} packets a second from each`)
  const took = sim.runUntil(() => sim.isConverged, 2000)
  t.ok(took !== undefined, 'all know the last of it')
})

/** Members join one by one. Each dials one of the first `hosts` members until it is admitted. */
function joinOneByOne(sim: OverlaySim, count: number, { hosts = 3, everyMs = 100 } = {}): void {
  const dialUntilJoined = (index: number, host: number): void => {
    if (sim.core(index).record(sim.idOf(host)) !== undefined) return
    sim.connect(index, host)
    sim.after(1000, () => dialUntilJoined(index, host))
  }
  for (let index = 1; index < count; index++)
    sim.after(index * everyMs, () => dialUntilJoined(index, index % Math.min(hosts, index)))
  sim.run(count * everyMs)
}

/** Whether all of these members count `count` members as present (`hereCount`). */
const allKnow =
  (sim: OverlaySim, count: number) =>
  (among: readonly number[] = sim.live()): boolean =>
    among.every((index) => sim.core(index).hereCount === count)

t.test('joins are batched while a group forms, and a later join spreads at once', async (t) => {
  const members = 100
  for (const seed of [1, 2, 3]) {
    const sim = new OverlaySim({ members, seed, begin: 'cold' })
    joinOneByOne(sim, members - 1)
    const perMember = sim.sent.packets / members
    t.ok(perMember <= 50, `seed ${seed}: ${perMember} packets from each in 10 s, a dozen of them probes`)
    const first = sim.live().filter((index) => index !== members - 1)
    const formedMs = sim.runUntil(() => allKnow(sim, members - 1)(first), 5000)
    t.ok((formedMs ?? 1e9) <= 1100, `seed ${seed}: all know each other ${formedMs} ms after the last came`)
    sim.run(10_000)
    sim.connect(members - 1, 0)
    const knownMs = sim.runUntil(() => allKnow(sim, members)(), 5000) ?? Number.POSITIVE_INFINITY
    t.ok(knownMs <= 50, `seed ${seed}: the latecomer is known to all after ${knownMs} ms`)
  }
})

t.test(
  'links to neighbours: two when nobody else comes, the others some seconds later, and none is given up for a newcomer',
  async (t) => {
    // Runs one member alone, which then learns of 29 others. `pass` advances time, and `neighbours` lists the addresses to which
    // it wants TCP connections.
    const one = new IsolatedMember(1)
    const others = Array.from({ length: 30 }, (_, at) => alive(at + 2))
    one.receive(2, { type: 'gossip' }, others.slice(0, 29))
    one.pass(2400)
    t.same(one.neighbours, [], 'it waits in case more members join')
    one.pass(200)
    t.same(one.neighbours, ['h2:1', 'h3:1'])
    one.pass(15_000)
    t.equal(one.neighbours.length, 5)
    one.receive(2, { type: 'gossip' }, others.slice(29))
    one.pass(2600)
    t.equal(one.neighbours.length, 5)
  },
)

t.test('all members learn of a newcomer even if packets are lost or the member that it joined through is paused', async (t) => {
  for (const seed of [1, 2, 3]) {
    const lossy = new OverlaySim({ members: 60, seed, begin: 'cold', conditions: { lossRate: 0.2 } })
    joinOneByOne(lossy, 60)
    const tookMs = lossy.runUntil(() => allKnow(lossy, 60)(), 10_000)
    t.ok(tookMs !== undefined, `seed ${seed}: a fifth of all packets lost, all know each other after ${tookMs} ms`)

    const sim = new OverlaySim({ members: 30, seed, begin: 'cold' })
    joinOneByOne(sim, 29)
    sim.run(10_000)
    sim.connect(29, 0)
    // Just long enough to tell the newcomer of all others.
    sim.runUntil(() => sim.core(29).hereCount === 30, 1000, 1)
    sim.pause(0, 20_000)
    const knownMs = sim.runUntil(() => allKnow(sim, 30)(sim.live().slice(1)), 10_000)
    t.ok(knownMs !== undefined, `seed ${seed}: the guest of one that stands still is known after ${knownMs} ms`)
  }
})

t.test('a group that outgrows direct introductions switches to rumours', async (t) => {
  const sim = new OverlaySim({ members: 300, seed: 1, begin: 'cold' })
  joinOneByOne(sim, 300, { hosts: 1, everyMs: 20 })
  const tookMs = sim.runUntil(() => allKnow(sim, 300)(), 20_000)
  t.ok((tookMs ?? 1e9) <= 5000, `all know each other ${tookMs} ms after the last came`)
})

t.test('a member that missed part of a burst syncs when the burst ends, before the next ping', async (t) => {
  for (const seed of seeds) {
    // `restartAll` restarts all members within 1 s, and `healPartition` splits them in half for 40 s. Each returns the time that
    // the group then takes to converge.
    const restartMs = restartAll({ members: 100, seed }, 1000) ?? Number.POSITIVE_INFINITY
    t.ok(restartMs <= 600, `seed ${seed}: after all restarted, one group again in ${restartMs} ms`)
  }
  const meetMs = healPartition({ members: 100, seed: 1 }, 40_000) ?? Number.POSITIVE_INFINITY
  t.ok(meetMs <= 600, `halves that meet are one group in ${meetMs} ms`)
})

t.test('a burst triggers syncs with two members at a time until nothing changes, and a few updates trigger none', async (t) => {
  const core = startedCore(50)
  const restarted = (from: number, to: number): MemberRecord[] =>
    Array.from({ length: to - from }, (_, at) => record(from + at, { epoch: 2 }))
  // The number of sync requests sent from now until this time.
  const requests = (untilMs: number): number =>
    sent(
      elapse(core, untilMs).map(({ effect }) => effect),
      'sync',
    ).length
  core.receive(10, packet(2, { type: 'gossip' }, restarted(3, 10)), 'datagram')
  t.equal(requests(200), 0, 'seven restarts')
  core.receive(200, packet(2, { type: 'gossip' }, restarted(10, 20)), 'datagram')
  t.equal(requests(260), 0, 'no sync while the burst may continue')
  core.receive(260, packet(2, { type: 'gossip' }, restarted(20, 30)), 'datagram')
  t.equal(requests(329), 0, 'more comes in')
  t.equal(requests(345), 2, 'two syncs once the burst has ended')
  core.receive(350, packet(2, { type: 'share' }, restarted(30, 32)), 'datagram')
  t.equal(requests(500), 2, 'the answers had more: others are asked')
  t.equal(requests(900), 0, 'syncing stops when it brings nothing new')
})

t.test('a member whose digest differs is sent the recent rumours that are still current', async (t) => {
  const core = startedCore(5)
  core.receive(10, packet(2, { type: 'gossip' }, [record(3, { state: 'left', incarnation: 2, profile: undefined })]), 'datagram')
  core.receive(
    20,
    packet(2, { type: 'gossip' }, [
      record(4, {
        state: 'dead',
        accusations: [
          { by: nodeId(2), saw: 'silent' },
          { by: nodeId(5), saw: 'silent' },
        ],
      }),
    ]),
    'datagram',
  )
  elapse(core, 4000)
  t.equal(core.load.rumours, 0, 'all rumours were sent')
  const ping = (digest: number): SwimMessage => ({ type: 'ping', seq: 1, digest })
  t.strictSame(
    sent(core.receive(4001, packet(2, ping(core.digest)), 'datagram'), 'gossip'),
    [],
    'an up-to-date member is sent nothing',
  )
  const [reminder] = sent(core.receive(4002, packet(5, ping(core.digest ^ 1)), 'datagram'), 'gossip')
  t.equal(reminder?.to, nodeId(5))
  t.strictSame(
    reminder?.records.map(({ id, state }) => [id, state]),
    [
      [nodeId(4), 'dead'],
      [nodeId(3), 'left'],
    ],
  )
  core.receive(4003, packet(4, { type: 'gossip' }, [record(4, { incarnation: 2 })]), 'datagram')
  elapse(core, 9000)
  const [later] = sent(core.receive(9001, packet(5, ping(core.digest ^ 1)), 'datagram'), 'gossip')
  t.strictSame(
    later?.records.map(({ id, state }) => [id, state]),
    [
      [nodeId(4), 'alive'],
      [nodeId(3), 'left'],
    ],
    'the dead one came back',
  )
})

t.test('a member returning from a partition of any length makes no member declare its neighbours dead', async (t) => {
  for (const apartMs of [16_000, 20_000, 32_000]) {
    for (const seed of seeds.slice(0, 5)) {
      const sim = new OverlaySim({ members: 40, seed })
      const side = (index: number): number => (index < 2 ? 1 : 0)
      sim.run(2000)
      sim.network.split(new Map(sim.live().map((index) => [index, side(index)])))
      sim.run(apartMs)
      let falseDead = 0
      sim.watch(({ event, observer, subject }) => {
        if (event.type === 'failed' && side(observer) === side(subject)) falseDead++
      })
      sim.network.heal()
      sim.run(8000)
      t.equal(falseDead, 0, `two of forty apart for ${apartMs} ms, seed ${seed}`)
      t.ok(sim.runUntil(() => sim.isConverged, 1000) !== undefined, 'all hold the same of all')
    }
  }
})

t.test('a leave reaches the only other member even if it coincides with periodic housekeeping', async (t) => {
  const sim = new OverlaySim({ members: 2, seed: 1 })
  const heard: string[] = []
  sim.run(29_996)
  sim.watch(({ event, observer }) => {
    if (observer === 1) heard.push(event.type)
  })
  sim.command(0, (core, nowMs) => core.leave(nowMs))
  sim.run(250)
  t.strictSame(heard, ['left'])
})

t.test('an unknown sender’s record is pulled once, however many packets it sends meanwhile', async (t) => {
  const core = startedCore(5)
  const requests = (atMs: number): number => sent(core.receive(atMs, packet(9, { type: 'gossip' }), 'datagram'), 'pull').length
  t.strictSame([10, 11, 50, 159].map(requests), [1, 0, 0, 0])
  t.equal(requests(161), 1, 'the answer did not come')
  core.receive(162, packet(9, { type: 'share' }, [record(9)]), 'datagram')
  t.equal(requests(400), 0, 'it is no stranger any more')
})

// Among 100 members, a suspicion lasts 24 s with one accuser, 14 s with two, and 4 s with four.
t.test('a suspicion expires on time, also after a confirmation or a stall moved its deadline', async (t) => {
  const suspected = (by: readonly number[]): MemberRecord =>
    record(50, {
      state: 'suspect',
      profile: undefined,
      accusations: by.map((each) => ({ by: nodeId(each), saw: 'silent' as const })),
    })
  const diedAt = (core: SwimCore, untilMs: number): number | undefined =>
    elapse(core, untilMs).find(({ effect }) => effect.type === 'event' && effect.event.type === 'failed')?.atMs
  const receiveSuspicion = (core: SwimCore, atMs: number, by: readonly number[]): void => {
    elapse(core, atMs)
    core.receive(atMs, packet(by[0] as number, { type: 'gossip' }, [suspected(by)]), 'datagram')
  }
  const alone = startedCore(100)
  receiveSuspicion(alone, 1000, [2])
  const aloneMs = diedAt(alone, 40_000) ?? 0
  t.ok(aloneMs >= 25_000 && aloneMs <= 25_001, `one accuser: the longest, ${aloneMs}`)
  const later = startedCore(100)
  receiveSuspicion(later, 1000, [2])
  receiveSuspicion(later, 6000, [3])
  const laterMs = diedAt(later, 40_000) ?? 0
  t.ok(laterMs >= 15_000 && laterMs <= 15_001, `a confirmation after five seconds: ${laterMs}`)
  const late = startedCore(100)
  receiveSuspicion(late, 1000, [2, 3, 4, 5])
  elapse(late, 3000)
  late.tick(late.wakeAtMs + 7000)
  const lateMs = diedAt(late, 40_000) ?? 0
  t.ok(lateMs >= 12_000 && lateMs <= 12_300, `four seconds of our own time, without the seven in which we stood still: ${lateMs}`)
})

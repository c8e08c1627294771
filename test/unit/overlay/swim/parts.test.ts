/**
 * Unit tests for the components of the SWIM failure detector. An accusation records that a member's probe failed, and how: no
 * response (`silent`), a closed port (`refused`), or an open port with an unresponsive process (`accepting`). A rumour is a
 * membership update that is queued for gossip.
 */
import * as fc from 'fast-check'
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import { Awareness } from '../../../../lib/overlay/swim/awareness.js'
import { originCoordinate, roundTripMs, updateCoordinate } from '../../../../lib/overlay/swim/coordinate.js'
import { Credibility } from '../../../../lib/overlay/swim/credibility.js'
import { FlapDamper } from '../../../../lib/overlay/swim/damping.js'
import { type Accusation, type MemberRecord, mergeAccusations } from '../../../../lib/overlay/swim/member.js'
import { MemberTable, Roster } from '../../../../lib/overlay/swim/member-table.js'
import { resolveSwimOptions } from '../../../../lib/overlay/swim/options.js'
import { ProbeOrder } from '../../../../lib/overlay/swim/probe-order.js'
import { PingRoundTrips } from '../../../../lib/overlay/swim/round-trips.js'
import { Rumours } from '../../../../lib/overlay/swim/rumours.js'
import {
  goneTimesOf,
  readSnapshot,
  rosterOf,
  snapshotOf,
  withGoneTimes,
  withoutExpiredMembers,
} from '../../../../lib/overlay/swim/snapshot.js'
import { deadAtMs, type SuspicionState } from '../../../../lib/overlay/swim/suspicion.js'
import { SwimCore } from '../../../../lib/overlay/swim/swim-core.js'
import { type Timer, Timers } from '../../../../lib/overlay/swim/timers.js'

function nodeId(number: number): NodeId {
  return number.toString(36).padStart(12, '0') as NodeId
}

function record(number: number, change: Partial<MemberRecord> = {}): MemberRecord {
  const profile = { version: 1, address: `h${number}:1`, lanes: 'both', meta: new Uint8Array() } as const
  return { id: nodeId(number), epoch: 1, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [], ...change }
}

const options = resolveSwimOptions()
const silent = (count: number): Accusation[] => Array.from({ length: count }, (_, by) => ({ by: nodeId(by), saw: 'silent' }))
/**
 * A suspicion that began at 1,000 ms. The other times say when a connection was first refused, when the suspect's host last
 * accepted one, and when its last packet arrived. `localHealth` is 0 if this member is healthy.
 */
const evidence: SuspicionState = {
  credible: silent(1),
  members: 100,
  sinceMs: 1000,
  refusedMs: undefined,
  degradedMs: undefined,
  heardMs: undefined,
  localHealth: 0,
}

t.test('the time at which a suspect is declared dead depends on the evidence', async (t) => {
  const refused = (count: number): Accusation[] => silent(count).map(({ by }) => ({ by, saw: 'refused' }))
  // Columns: the case, how it differs from `evidence`, and when the suspect is declared dead.
  // Among 100 members, the timeout falls logarithmically from 24 s to 4 s as up to three more accusers confirm it. Two refusals
  // need only 100 ms. A host that accepts connections gets 30 s, because its process may only be paused.
  const table: readonly [string, Partial<SuspicionState>, number][] = [
    ['one accuser: the longest', {}, 1000 + 24_000],
    ['three confirmations: the shortest', { credible: silent(4) }, 1000 + 4000],
    ['more do not shorten it', { credible: silent(5) }, 1000 + 4000],
    ['one confirmation of three', { credible: silent(2) }, 1000 + 14_000],
    ['no credible accuser: never', { credible: [] }, Number.POSITIVE_INFINITY],
    ['two refusals: after a moment', { credible: refused(2), refusedMs: 1500 }, 1600],
    ['a single refusal counts as an ordinary accusation', { credible: refused(1), refusedMs: 1500 }, 25_000],
    ['refusals of one that was heard since', { credible: refused(2), refusedMs: 1500, heardMs: 1501 }, 15_000],
    ['its machine answered lately', { credible: silent(4), degradedMs: 900 }, 900 + 30_000],
    ['in a group of three, one confirmation gives the shortest timeout', { credible: silent(2), members: 3 }, 3000],
    ['in a group of two, one accuser is enough', { members: 2 }, 5000],
    [
      'in a group of two, one refusal is enough after ten times the wait',
      { credible: refused(1), members: 2, refusedMs: 1500 },
      2500,
    ],
    ['the timeout doubles if we are the only accuser and are unhealthy', { localHealth: 4 }, 1000 + 48_000],
  ]
  for (const [name, change, atMs] of table) t.equal(deadAtMs({ ...evidence, ...change }, options), atMs, name)
})

t.test('merging accusations is independent of order and idempotent', async (t) => {
  const accusation = fc.record(
    {
      by: fc.integer({ min: 1, max: 9 }).map(nodeId),
      saw: fc.constantFrom('silent' as const, 'accepting' as const, 'refused' as const),
    },
    { noNullPrototype: true },
  )
  const testimony = fc.array(accusation, { maxLength: 5 }).map((all) => mergeAccusations([], all))
  await fc.assert(
    fc.property(testimony, testimony, testimony, (a, b, c) => {
      t.strictSame(mergeAccusations(a, b), mergeAccusations(b, a))
      t.strictSame(mergeAccusations(mergeAccusations(a, b), c), mergeAccusations(a, mergeAccusations(b, c)))
      t.equal(mergeAccusations(a, a), a)
      const both = mergeAccusations(a, b)
      t.equal(mergeAccusations(both, b), both)
    }),
  )
})

t.test('every slot is drawn once per round, also those that were added meanwhile', async (t) => {
  // `next(n)` picks which of n positions ("slots") in the member table to probe next.
  const order = new ProbeOrder(seededRandom(1))
  const first = Array.from({ length: 10 }, () => order.next(10))
  t.equal(new Set(first).size, 10)
  const half = Array.from({ length: 5 }, () => order.next(10))
  const rest = Array.from({ length: 8 }, () => order.next(13))
  t.equal(new Set([...half, ...rest]).size, 13)
  t.equal(order.next(0), undefined)
})

t.test('the ping timeout is three times the round-trip time, within its bounds', async (t) => {
  const trips = new PingRoundTrips()
  t.equal(trips.pingTimeoutMs(100, 500), 500, 'nothing known')
  for (let sample = 0; sample < 100; sample++) trips.add(1)
  t.equal(trips.pingTimeoutMs(100, 500), 100)
  for (let sample = 0; sample < 100; sample++) trips.add(60)
  t.equal(trips.pingTimeoutMs(100, 500), 180)
  for (let sample = 0; sample < 100; sample++) trips.add(400)
  t.equal(trips.pingTimeoutMs(100, 500), 500)
})

t.test(
  'rumours are sent a limited number of times: the least sent first, then our own, then live before dead members',
  async (t) => {
    const rumours = new Rumours(nodeId(1))
    rumours.add(record(5, { state: 'dead', profile: undefined }))
    rumours.add(record(4, { profile: undefined }))
    rumours.add(record(1, { profile: undefined }))
    // Takes the rumours for one packet. Each needs 21 bytes, and is sent at most twice.
    const sent = (availableBytes: number): number[] => rumours.take(0, availableBytes, 2).map(({ id }) => Number.parseInt(id, 36))
    t.strictSame(sent(42), [1, 4])
    t.strictSame(sent(42), [5, 1], 'unsent rumours go first')
    t.strictSame(sent(1000), [4, 5])
    t.strictSame(sent(1000), [])
    rumours.add(record(7))
    rumours.add(record(7, { incarnation: 2 }))
    t.equal(rumours.size, 1, 'a newer rumour about a member replaces the older one')
  },
)

t.test('at the rumour limit the most-sent rumour is evicted', async (t) => {
  const rumours = new Rumours(nodeId(1))
  rumours.add(record(1, { profile: undefined }))
  const short = (number: number): MemberRecord => record(number, { profile: undefined })
  for (let number = 2; number <= 2048; number++) rumours.add(short(number))
  t.strictSame(
    rumours.take(0, 21, 9).map(({ id }) => id),
    [nodeId(1)],
    'our own rumour is sent first, which makes it the most-sent one',
  )
  rumours.add(short(3000))
  t.equal(rumours.size, 2048)
  rumours.add(short(3001))
  t.equal(rumours.size, 2048)
  const left = new Set(rumours.take(0, 1_000_000, 9).map(({ id }) => id))
  t.notOk(left.has(nodeId(1)), 'sent rumours are evicted first')
  t.notOk(left.has(nodeId(2)), 'then the oldest unsent rumour is evicted')
  t.ok(left.has(nodeId(3)) && left.has(nodeId(3000)) && left.has(nodeId(3001)))
})

t.test('the local health score stays between 0 and 8 and scales timeouts', async (t) => {
  const awareness = new Awareness()
  awareness.add(-3)
  t.equal(awareness.scale(100), 100)
  awareness.add(20)
  t.equal(awareness.scale(100), 900)
})

t.test('timers fire in order, and can be cancelled or postponed together', async (t) => {
  const timers = new Timers()
  const fired: number[] = []
  for (const dueMs of [30, 10, 20, 10]) timers.at(dueMs, () => fired.push(dueMs))
  timers.cancel(timers.at(5, () => fired.push(5)))
  t.equal(timers.nextMs, 10)
  timers.postpone(100)
  t.equal(timers.takeDue(109), undefined)
  for (let timer = timers.takeDue(125); timer !== undefined; timer = timers.takeDue(125)) timer.callback?.(125, timer.about)
  t.strictSame(fired, [10, 10, 20])
})

t.test('after any sequence of cancellations, the remaining timers fire in order', async (t) => {
  const step = fc.oneof(
    { weight: 4, arbitrary: fc.record({ type: fc.constant('at' as const), dueMs: fc.integer({ min: 0, max: 500 }) }) },
    { weight: 3, arbitrary: fc.record({ type: fc.constant('cancel' as const), which: fc.nat() }) },
    { weight: 1, arbitrary: fc.record({ type: fc.constant('take' as const), nowMs: fc.integer({ min: 0, max: 500 }) }) },
  )
  await t.resolves(
    fc.assert(
      fc.property(fc.array(step, { minLength: 200, maxLength: 600 }), (steps) => {
        const timers = new Timers()
        let model: Timer[] = []
        for (const step of steps) {
          if (step.type === 'at') model.push(timers.at(step.dueMs, () => undefined))
          else if (step.type === 'cancel') {
            const [cancelled] = model.splice(step.which % Math.max(1, model.length), 1)
            timers.cancel(cancelled)
            timers.cancel(cancelled)
          } else {
            model = model.sort((one, other) => one.dueMs - other.dueMs || one.order - other.order)
            const [first] = model
            const due = first !== undefined && first.dueMs <= step.nowMs ? model.shift() : undefined
            if (timers.takeDue(step.nowMs) !== due) return false
          }
        }
        return timers.size >= model.length
      }),
      { numRuns: 60 },
    ),
  )
})

t.test('timers that are cancelled long before they are due do not pile up', async (t) => {
  const timers = new Timers()
  timers.at(1000, () => undefined)
  for (let number = 0; number < 10_000; number++) timers.cancel(timers.at(60_000, () => undefined))
  t.ok(timers.size < 100, `${timers.size} kept for one that is wanted`)
  t.equal(timers.nextMs, 1000)
})

// A roster is a saved member list from which a table can start. The digest is a hash of the table.
t.test('a table built on a roster has the same records, counts and digest as a table filled directly', async (t) => {
  const change = fc.record({
    number: fc.integer({ min: 1, max: 30 }),
    incarnation: fc.integer({ min: 1, max: 4 }),
    state: fc.constantFrom('alive' as const, 'suspect' as const, 'dead' as const, 'left' as const),
    isRemoval: fc.integer({ min: 0, max: 9 }).map((die) => die === 0),
  })
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 20 }), fc.array(change, { maxLength: 60 }), (size, changes) => {
      const known = Array.from({ length: size }, (_, at) => record(at + 1))
      const [onRoster, filled, model] = [new MemberTable(new Roster(known)), new MemberTable(), new Map<NodeId, MemberRecord>()]
      for (const each of known) {
        filled.set(each)
        model.set(each.id, each)
      }
      for (const { number, incarnation, state, isRemoval } of changes) {
        const next = record(number, { incarnation, state })
        for (const table of [onRoster, filled]) isRemoval ? table.delete(next.id) : table.set(next)
        if (isRemoval) model.delete(next.id)
        else model.set(next.id, next)
      }
      const sorted = [...model.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
      const here = sorted.filter(({ state }) => state === 'alive' || state === 'suspect')
      for (const table of [onRoster, filled]) {
        t.strictSame(
          [...table].map(({ id }) => id).sort(),
          sorted.map(({ id }) => id),
        )
        t.equal(table.hereCount, here.length)
        t.equal(table.deadCount, sorted.filter(({ state }) => state === 'dead').length)
        const from = nodeId(15)
        const ring = [...here.filter(({ id }) => id > from), ...here.filter(({ id }) => id < from)].map(({ id }) => id)
        t.strictSame(
          table.successors(from, 5).map(({ id }) => id),
          ring.slice(0, 5),
        )
        t.strictSame(
          table.predecessors(from, 5).map(({ id }) => id),
          ring.reverse().slice(0, 5),
        )
        const bucketed = Array.from({ length: 8 }, (_, bucket) => table.inBucket(bucket, 8)).flat()
        t.equal(bucketed.length, sorted.length)
      }
      t.equal(onRoster.digest, filled.digest)
    }),
    { numRuns: 60 },
  )
})

t.test('network coordinates learn to predict the round-trip times between points on a plane', async (t) => {
  const random = seededRandom(5)
  const positions = Array.from({ length: 12 }, () => [random() * 50, random() * 50] as const)
  const trip = (a: number, b: number): number => {
    const [[ax, ay], [bx, by]] = [positions[a] as readonly [number, number], positions[b] as readonly [number, number]]
    return 2 + Math.hypot(ax - bx, ay - by)
  }
  const at = positions.map(() => originCoordinate)
  for (let round = 0; round < 4000; round++) {
    const [a, b] = [Math.floor(random() * 12), Math.floor(random() * 12)]
    if (a !== b) at[a] = updateCoordinate(at[a] ?? originCoordinate, at[b] ?? originCoordinate, trip(a, b), random)
  }
  const errors: number[] = []
  for (let a = 0; a < 12; a++)
    for (let b = 0; b < a; b++)
      errors.push(Math.abs(roundTripMs(at[a] ?? originCoordinate, at[b] ?? originCoordinate) - trip(a, b)) / trip(a, b))
  errors.sort((x, y) => x - y)
  t.ok((errors[errors.length >> 1] as number) < 0.1, `median error ${errors[errors.length >> 1]}`)
})

t.test('a member that accuses five live members in a minute is ignored for a minute', async (t) => {
  const credibility = new Credibility()
  // Member 9 accused each subject, which then proved to be alive.
  for (let subject = 1; subject <= 4; subject++) credibility.refuted(nodeId(9), nodeId(subject), 1000)
  credibility.refuted(nodeId(9), nodeId(1), 1000)
  t.notOk(credibility.isIgnored(nodeId(9), 1000), 'the same one again does not count')
  credibility.refuted(nodeId(9), nodeId(5), 1000)
  t.ok(credibility.isIgnored(nodeId(9), 60_000))
  t.notOk(credibility.isIgnored(nodeId(9), 61_001))

  for (let subject = 1; subject <= 4; subject++) credibility.refuted(nodeId(8), nodeId(subject), 1000)
  credibility.refuted(nodeId(8), nodeId(1), 50_000)
  credibility.refuted(nodeId(8), nodeId(5), 70_000)
  t.notOk(credibility.isIgnored(nodeId(8), 70_000), 'of five, three are past the window, whichever was repeated')
})

t.test('a member that failed five times in a row is damped until its penalty has faded', async (t) => {
  const damper = new FlapDamper()
  for (let failure = 0; failure < 5; failure++) damper.penalise(nodeId(1), 0)
  t.ok(damper.isDamped(nodeId(1), 60_000))
  t.strictSame(damper.prune(60_000), [])
  t.strictSame(damper.prune(90_000), [nodeId(1)])
  t.notOk(damper.isDamped(nodeId(1), 90_000))
})

// A record keeps at most five accusations.
t.test('accusations by live members survive the limit, and credible accusations merge in any order', async (t) => {
  const by = (number: number, saw: Accusation['saw'] = 'silent'): Accusation => ({ by: nodeId(number), saw })
  const dead = [1, 2, 3, 4, 5].map((number) => by(number, 'refused'))
  const isAlive = (id: NodeId): boolean => id > nodeId(5)
  t.equal(mergeAccusations(dead, [by(9)]), dead)
  const one = mergeAccusations(dead, [by(9)], isAlive)
  t.ok(one.length === 5 && one.some((each) => each.by === nodeId(9)))
  t.equal(mergeAccusations(one, dead, isAlive), one, 'the dead do not come back')
  const both = mergeAccusations(one, [by(8)], isAlive)
  t.strictSame(
    both.filter((each) => isAlive(each.by)),
    [by(8), by(9)],
  )
  t.strictSame(mergeAccusations(mergeAccusations(dead, [by(8)], isAlive), [by(9)], isAlive), both)
})

t.test('a tombstone expires after a day, however often the peer restarts', async (t) => {
  const dayMs = 86_400_000
  let saved = withGoneTimes(snapshotOf([record(1), record(2, { state: 'dead' }), record(3, { state: 'left' })]), new Map(), 1_000)
  for (let hour = 1; hour < 24; hour++) {
    saved = withoutExpiredMembers(saved, hour * 3_600_000, dayMs)
    t.equal(saved.members.length, 3)
    saved = withGoneTimes(saved, goneTimesOf(saved), hour * 3_600_000)
  }
  t.strictSame(
    withoutExpiredMembers(saved, 1_000 + dayMs, dayMs).members.map(({ id }) => id),
    [nodeId(1)],
  )
  t.strictSame(readSnapshot(decode(encode(saved), 100_000)), saved)
})

t.test('a snapshot is plain data and restores a table with the same digest, without suspicions', async (t) => {
  const members = [record(1), record(2, { state: 'dead' }), record(3, { state: 'suspect' })]
  const snapshot = snapshotOf(members)
  t.strictSame(
    snapshot.members.map(({ state }) => state),
    ['alive', 'dead', 'alive'],
  )
  t.equal(new MemberTable(rosterOf(snapshot)).digest, new MemberTable(new Roster(members)).digest)
})

t.test('invalid options are refused with an error that names them', async (t) => {
  for (const [input, message] of [
    [{ probeIntervalMs: 0 }, /swim\.probeIntervalMs: must be a number from 1, got 0/],
    [{ pingTimeoutMinMs: 600 }, /pingTimeoutMinMs/],
    [{ probeIntervalMs: 900 }, /twice pingTimeoutMaxMs/],
    [{ packetBytesMax: 500 }, /packetBytesMax/],
    [{ lanes: 'udp' }, /lanes/],
    [{ speed: 1 }, /swim\.speed: is not an option/],
  ] as const)
    t.throws(() => resolveSwimOptions(input as never), { code: 'ERR_SKEIN_INVALID_OPTION', message })
})

t.test('meta over 512 bytes is refused', async (t) => {
  const config = { id: nodeId(1), epoch: 1, address: 'a:1', options, random: seededRandom(1) }
  t.throws(() => new SwimCore({ ...config, meta: new Uint8Array(513) }), { code: 'ERR_SKEIN_TOO_LARGE' })
  const core = new SwimCore(config)
  t.throws(() => core.update(0, { meta: new Uint8Array(513) }), { code: 'ERR_SKEIN_TOO_LARGE' })
})

// A member's neighbours are its five successors in a ring sorted by id. It keeps TCP connections (links) to them.
t.test('in a larger group, links to neighbours wait until joins stop, for at most thirty seconds', async (t) => {
  const core = new SwimCore({ id: nodeId(0), epoch: 1, address: 'a:1', options, random: seededRandom(1) })
  const announced: { atMs: number; peers: number[] }[] = []
  const take = (atMs: number, effects: ReturnType<SwimCore['tick']>): void => {
    for (const effect of effects)
      if (effect.type === 'neighbours') announced.push({ atMs, peers: effect.peers.map(({ id }) => Number.parseInt(id, 36)) })
  }
  const arrive = (atMs: number, number: number): void => {
    const from = nodeId(number)
    const message = { type: 'gossip' } as const
    take(atMs, core.receive(atMs, { from, to: nodeId(0), epoch: 1, incarnation: 1, message, records: [record(number)] }, 'link'))
  }
  const runTo = (endMs: number): void => {
    while (core.wakeAtMs <= endMs) take(core.wakeAtMs, core.tick(core.wakeAtMs))
  }
  take(0, core.start(0))
  // Ids descend, so that each new member lands between us and our previous neighbours.
  for (let index = 0; index < 20; index++) {
    runTo(index * 300)
    arrive(index * 300, 100 - index)
  }
  runTo(12_000)
  const few = [0, 1, 2, 3, 4].map((index) => ({
    atMs: index * 300,
    peers: [100, 99, 98, 97, 96].slice(0, index + 1).reverse(),
  }))
  t.strictSame(announced.splice(0, 5), few, 'while all are neighbours, at once')
  t.strictSame(announced, [{ atMs: 19 * 300 + 2_500, peers: [81, 82, 83, 84, 85] }], 'then once, when nobody came for a while')
  announced.length = 0
  for (let index = 0; index < 80; index++) {
    runTo(20_000 + index * 400)
    arrive(20_000 + index * 400, 80 - index)
  }
  t.strictSame(
    announced.map(({ atMs }) => atMs),
    [50_000],
  )
})

t.test('a member picks its neighbours only after processing all records of a message', async (t) => {
  const core = new SwimCore({ id: nodeId(0), epoch: 1, address: 'a:1', options, random: seededRandom(1) })
  const announced: string[][] = []
  const take = (effects: ReturnType<SwimCore['tick']>): void => {
    for (const effect of effects) if (effect.type === 'neighbours') announced.push(effect.peers.map(({ id }) => id))
  }
  take(core.start(0))
  announced.length = 0
  const numbers = [90, 80, 70, 60, 50, 40, 30, 20, 10]
  const message = { type: 'gossip' } as const
  take(
    core.receive(
      0,
      { from: nodeId(90), to: nodeId(0), epoch: 1, incarnation: 1, message, records: numbers.map((n) => record(n)) },
      'link',
    ),
  )
  t.strictSame(announced, [], 'not while there may be more to come')
  while (core.wakeAtMs <= 10_000 && announced.length === 0) take(core.tick(core.wakeAtMs))
  t.strictSame(announced, [[10, 20].map((n) => nodeId(n))], 'the nearest first')
  while (core.wakeAtMs <= 20_000 && announced.length === 1) take(core.tick(core.wakeAtMs))
  t.strictSame(
    announced[1],
    [10, 20, 30, 40, 50].map((n) => nodeId(n)),
  )
})

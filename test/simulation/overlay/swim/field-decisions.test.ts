/**
 * Replays other projects' false and missed failure detections against the SWIM failure detector. Issue numbers refer to their
 * trackers, and T9 and T10 to the targets of `npm run bench:overlay`. A member is `degraded` while its host accepts connections
 * but its process does not respond. Its `lanes` are `both` (UDP and TCP links) or `stream` (links only).
 *
 * `OverlaySim` simulates a group in virtual time. After `kill` a member's port refuses connections, and after `powerOff` nothing
 * responds. `slow` sets the range of milliseconds that it needs per packet. `eventsDuring` collects what each `observer`
 * concludes about a `subject`. `measureSteadyState` runs a group in which no member dies, and counts false detections.
 */
import t from 'tap'
import type { NodeId } from '../../../../lib/base/ids.js'
import { seededRandom } from '../../../../lib/base/random.js'
import {
  type MemberRecord,
  Roster,
  resolveSwimOptions,
  SwimCore,
  type SwimEffect,
  type SwimPacket,
} from '../../../../lib/overlay/swim/index.js'
import { measureSteadyState, OverlaySim, pauseRepeatedly } from '../../../unit/lab/sim/overlay/index.js'
import { eventsDuring, others } from '../../../unit/overlay/swim/watching.js'

t.test(
  'moby#26946, consul#19965: a member with blocked datagrams stays alive, and uses links until they are unblocked',
  async (t) => {
    const sim = new OverlaySim({ members: 20, seed: 1 })
    sim.filterDatagrams(4)
    const events = eventsDuring(sim, () => sim.run(60_000))
    t.equal(events.filter(({ type }) => type === 'failed').length, 0)
    t.equal(sim.core(4).hereCount, 20)
    const seen = (index: number) => sim.core(index).member(sim.idOf(4))
    t.ok(others(sim, 4).every((index) => seen(index)?.state === 'alive' && seen(index)?.lanes === 'stream'))
    sim.filterDatagrams(4, 'off')
    t.ok(sim.runUntil(() => others(sim, 4).every((index) => seen(index)?.lanes === 'both'), 60_000))
  },
)

t.test('moby#26946: where no datagram passes at all, members watch over links and a death is still found', async (t) => {
  const sim = new OverlaySim({ members: 30, seed: 2, swim: { lanes: 'stream' } })
  const idleEvents = eventsDuring(sim, () => sim.run(30_000))
  t.strictSame(idleEvents, [], 'an idle group has no membership events')
  sim.kill(7)
  const tookMs = sim.runUntil(
    () => others(sim, 7).every((index) => sim.core(index).member(sim.idOf(7))?.state === 'dead'),
    30_000,
  )
  t.ok(tookMs !== undefined && tookMs < 2000, `known to all after ${tookMs} ms`)
  sim.powerOff(9)
  const silentMs = sim.runUntil(
    () => others(sim, 9).every((index) => sim.core(index).member(sim.idOf(9))?.state === 'dead'),
    30_000,
  )
  t.ok(silentMs !== undefined, 'also one whose machine is silent')
})

t.test('consul#5928: a member that receives nothing accuses all others, and none is declared dead', async (t) => {
  const sim = new OverlaySim({ members: 20, seed: 3 })
  for (const index of others(sim, 6)) sim.network.cut(index, 6)
  const events = eventsDuring(sim, () => sim.run(60_000))
  const deaths = events.filter(({ type, observer, subject }) => type === 'failed' && observer !== 6 && subject !== 6)
  t.strictSame(deaths, [], 'nobody else believes it')
  t.ok(sim.core(6).healthScore > 0, 'its health score shows that the fault may be its own')
})

t.test('consul#1212, serf#269, scylla#5677: a member that reads slowly is not declared dead, and declares nobody', async (t) => {
  for (const slow of [1, 3]) {
    const sim = new OverlaySim({ members: 20, seed: 4 })
    for (let index = 0; index < slow; index++) sim.slow(index, [20, 100])
    const events = eventsDuring(sim, () => sim.run(300_000))
    t.strictSame(
      events.filter(({ type }) => type === 'failed' || type === 'suspect'),
      [],
      `${slow} of 20`,
    )
  }
})

t.test('overloaded members recover soon once they read 33 packets a second, since idle traffic is two', async (t) => {
  for (const [members, slow, seeds, withinMs] of [
    [20, 3, 5, 60_000],
    [20, 5, 5, 60_000],
    [100, 10, 1, 240_000],
  ] as const)
    for (let seed = 1; seed <= seeds; seed++) {
      const sim = new OverlaySim({ members, seed })
      const slowDown = (perPacketMs: readonly [number, number]): void => {
        for (let index = 0; index < slow; index++) sim.slow(index, perPacketMs)
      }
      sim.run(2000)
      slowDown([100, 2000])
      sim.run(20_000)
      slowDown([20, 40])
      sim.run(withinMs)
      const before = sim.sent.packets
      const events = eventsDuring(sim, () => sim.run(30_000))
      const about = `${slow} of ${members}, seed ${seed}`
      t.strictSame(
        events.filter(({ type }) => type !== 'alive'),
        [],
        `${about}: nobody is missed, and who flapped is trusted again`,
      )
      const perSecond = (sim.sent.packets - before) / members / 30
      t.ok(perSecond <= 3, `${about}: ${perSecond} packets a second`)
    }
})

t.test(
  'members that take 0.1 to 2 s to read each packet, for 25 s at a time, are degraded, never dead, and make nobody else suspect',
  async (t) => {
    for (const [members, slow] of [
      [20, 5],
      [100, 10],
    ] as const)
      for (let seed = 1; seed <= (members === 20 ? 3 : 1); seed++) {
        const sim = new OverlaySim({ members, seed })
        sim.run(2000)
        const events = eventsDuring(sim, () => {
          for (let round = 0; round < 4; round++) {
            for (let index = 0; index < slow; index++) sim.slow(index, [100, 2000])
            sim.run(25_000)
            for (let index = 0; index < slow; index++) sim.slow(index, undefined)
            sim.run(10_000)
          }
        })
        const about = `${slow} of ${members}, seed ${seed}`
        t.strictSame(
          events.filter(({ type }) => type === 'failed'),
          [],
          about,
        )
        t.strictSame(
          events.filter(({ type, subject }) => subject >= slow && type !== 'updated'),
          [],
          `${about}: nothing is said of the others`,
        )
        const degraded = new Set(
          events.filter(({ type, subject }) => type === 'degraded' && subject < slow).map(({ subject }) => subject),
        )
        t.equal(degraded.size, slow, `${about}: and each of the slow was missed`)
        t.ok(sim.isConverged, about)
      }
  },
)

t.test('permanently overloaded members last for the pause tolerance and get no other member declared dead', async (t) => {
  for (const slow of [1, 5])
    for (let seed = 1; seed <= 3; seed++) {
      const sim = new OverlaySim({ members: 20, seed })
      sim.run(2000)
      const events = eventsDuring(sim, () => {
        for (let index = 0; index < slow; index++) sim.slow(index, [100, 2000])
        sim.run(sim.options.pauseToleranceMs)
      })
      const died = (): unknown => events.filter(({ type }) => type === 'failed')
      t.strictSame(died(), [], `${slow} slow, seed ${seed}: while a pause is borne`)
      // The pause tolerance, for which a degraded member is not declared dead, has now run out. `events` keeps growing.
      sim.run(90_000)
      t.ok(
        Array.from({ length: slow }, (_, index) => index).every((index) =>
          events.some(({ type, subject }) => type === 'failed' && subject === index),
        ),
        `${slow} slow, seed ${seed}: and no longer`,
      )
      t.strictSame(
        events.filter(({ type, subject }) => subject >= slow && type !== 'updated'),
        [],
        `${slow} slow, seed ${seed}: nothing is said of the others`,
      )
    }
})

t.test('T10: a member that stalls for two to twenty seconds accuses nobody when it resumes', async (t) => {
  for (const pausedMs of [2000, 7000, 20_000]) {
    const sim = new OverlaySim({ members: 12, seed: 5 + pausedMs })
    sim.run(2000)
    const events = eventsDuring(sim, () => {
      sim.pause(2, pausedMs)
      sim.run(pausedMs + 10_000)
    })
    const accused = events.filter(({ type, observer, subject }) => observer === 2 && subject !== 2 && type !== 'updated')
    t.strictSame(accused, [], `after ${pausedMs} ms`)
    t.strictSame(
      events.filter(({ type }) => type === 'failed'),
      [],
    )
    t.ok(others(sim, 2).every((index) => sim.core(index).member(sim.idOf(2))?.state === 'alive'))
  }
})

// Relays are the members that it asks, with `ping-req`, to ping the target on its behalf.
t.test('a member that stalls after a ping still leaves its relays time to answer', async (t) => {
  const options = resolveSwimOptions()
  const ids = ['self00000000', 'one000000000', 'two000000000', 'three0000000'] as NodeId[]
  const records = ids.map((id): MemberRecord => {
    const profile = { version: 1, address: `${id}:1`, lanes: 'both' as const, meta: new Uint8Array() }
    return { id, epoch: 1, incarnation: 1, state: 'alive', profileVersion: 1, profile, accusations: [] }
  })
  const [self] = ids as [NodeId]
  const core = new SwimCore({
    id: self,
    epoch: 1,
    address: 'self:1',
    options,
    random: seededRandom(1),
    roster: new Roster(records),
  })
  core.start(0)
  const sent = (effects: readonly SwimEffect[]): SwimPacket['message'][] =>
    effects.flatMap((effect) => (effect.type === 'send' ? [effect.packet.message] : []))
  // No peer answers. The member runs on time until its first ping, then stalls for far longer than a probe lasts.
  while (!sent(core.tick(core.wakeAtMs)).some(({ type }) => type === 'ping'));
  core.tick(core.wakeAtMs + 20_000)
  let requests: SwimPacket['message'][] = []
  while (requests.length === 0) requests = sent(core.tick(core.wakeAtMs)).filter(({ type }) => type === 'ping-req')
  for (const message of requests)
    t.ok(message.type === 'ping-req' && message.remainingMs > 0 && message.remainingMs <= 1000, JSON.stringify(message))
})

t.test('a paused process is marked degraded within seconds, and alive when it resumes', async (t) => {
  const sim = new OverlaySim({ members: 10, seed: 6 })
  sim.run(2000)
  sim.pause(1, 12_000)
  const isSeenAs = (state: string): boolean =>
    others(sim, 1).every((index) => sim.core(index).member(sim.idOf(1))?.state === state)
  t.ok(
    sim.runUntil(() => isSeenAs('degraded'), 6000),
    'degraded',
  )
  t.ok(
    sim.runUntil(() => isSeenAs('alive'), 12_000),
    'alive',
  )
})

t.test('a process that is paused for longer than the pause tolerance is declared dead', async (t) => {
  const sim = new OverlaySim({ members: 10, seed: 7, swim: { pauseToleranceMs: 5000 } })
  sim.run(2000)
  sim.pause(1, 60_000)
  const tookMs = sim.runUntil(
    () => others(sim, 1).every((index) => sim.core(index).member(sim.idOf(1))?.state === 'dead'),
    30_000,
  )
  t.ok(tookMs !== undefined && tookMs > 5000, `after ${tookMs} ms`)
})

t.test('moby#36311: four seconds without any network of one member are over two seconds after they end', async (t) => {
  for (let seed = 1; seed <= 5; seed++) {
    const sim = new OverlaySim({ members: 100, seed })
    sim.run(2000)
    const events = eventsDuring(sim, () => {
      sim.network.split(new Map([[4, 1]]))
      sim.run(4000)
      sim.network.heal()
      sim.run(10_000)
    })
    t.strictSame(
      events.filter(({ type, observer }) => type === 'failed' && observer !== 4),
      [],
      `seed ${seed}`,
    )
    t.ok(sim.isConverged)
    const small = new OverlaySim({ members: 3, seed })
    small.run(2000)
    small.network.split(new Map([[2, 1]]))
    small.run(4000)
    small.network.heal()
    const tookMs = small.runUntil(() => small.isConverged, 10_000)
    t.ok(tookMs !== undefined && tookMs <= 2000, `three members: after ${tookMs} ms`)
  }
})

t.test('alertmanager#1909: a group of two detects a lost machine and tolerates packet loss', async (t) => {
  const peace = measureSteadyState({ members: 2, seed: 8, conditions: { lossRate: 0.2 } }, 600_000)
  t.equal(peace.falseDead, 0)
  const sim = new OverlaySim({ members: 2, seed: 9 })
  sim.run(2000)
  sim.powerOff(1)
  const silentMs = sim.runUntil(() => sim.core(0).member(sim.idOf(1))?.state === 'dead', 20_000)
  t.ok(silentMs !== undefined && silentMs > 4000, `silent: after ${silentMs} ms`)
  const crash = new OverlaySim({ members: 2, seed: 9 })
  crash.run(2000)
  crash.kill(1)
  const refusedMs = crash.runUntil(() => crash.core(0).member(crash.idOf(1))?.state === 'dead', 20_000)
  t.ok(refusedMs !== undefined && refusedMs <= 2000, `refused: after ${refusedMs} ms`)
})

t.test('serf#627: a member whose own network fails accuses nobody, and nobody holds it dead', async (t) => {
  for (let seed = 10; seed < 15; seed++) {
    const sim = new OverlaySim({ members: 10, seed })
    sim.run(2000)
    const events = eventsDuring(sim, () => {
      sim.setLocalFault(0, true)
      sim.run(20_000)
      sim.setLocalFault(0, false)
      sim.run(60_000)
    })
    t.strictSame(
      events.filter(({ subject, type }) => subject !== 0 && type !== 'updated'),
      [],
      `seed ${seed}: not even suspicion`,
    )
    t.strictSame(
      events.filter(({ type }) => type === 'failed'),
      [],
      `seed ${seed}: its machine answers, so it may be paused`,
    )
    t.ok(
      others(sim, 0).every((index) =>
        events.some(({ type, observer, subject }) => type === 'degraded' && observer === index && subject === 0),
      ),
      `seed ${seed}: all the others missed it`,
    )
    t.ok(sim.isConverged, `seed ${seed}: all are together again`)
  }
})

t.test('a firewall that refuses one member’s connections does not get a live member declared dead', async (t) => {
  const sim = new OverlaySim({ members: 12, seed: 11 })
  sim.network.reject(2, 5)
  sim.network.cut(2, 5)
  sim.network.cut(5, 2)
  const events = eventsDuring(sim, () => {
    sim.command(2, (core, nowMs) => core.evidence(nowMs, sim.idOf(5), 'reset'))
    sim.run(60_000)
  })
  t.strictSame(
    events.filter(({ type }) => type === 'failed'),
    [],
  )
})

t.test('scylla#16410: across a continent (150 ± 20 ms, 2 % loss) nobody flaps', async (t) => {
  const conditions = { latencyMinMs: 65, latencyMaxMs: 85, lossRate: 0.02 }
  const peace = measureSteadyState({ members: 30, seed: 20, conditions }, 300_000)
  t.equal(peace.falseDead, 0)
  t.equal(peace.suspicions, 0)
})

t.test('neo4j#5667: accusations by dead or suspect members do not count', async (t) => {
  const sim = new OverlaySim({ members: 8, seed: 21 })
  sim.run(2000)
  for (const index of [1, 2, 3]) sim.powerOff(index)
  sim.run(30_000)
  const accused = sim.core(0).record(sim.idOf(6))
  const accusations = [1, 2, 3].map((index) => ({ by: sim.idOf(index), saw: 'refused' }) as const)
  const events = eventsDuring(sim, () => {
    for (const index of others(sim, 6)) {
      const packet = {
        to: sim.idOf(index),
        from: sim.idOf(index === 7 ? 0 : 7),
        epoch: 1,
        incarnation: 1,
        message: { type: 'gossip' } as const,
        records: [{ ...accused, state: 'dead', accusations, profile: undefined } as never],
      }
      sim.command(index, (core, nowMs) => core.receive(nowMs, packet, 'datagram'))
    }
    sim.run(20_000)
  })
  t.strictSame(
    events.filter(({ type, subject }) => type === 'failed' && subject === 6),
    [],
  )
})

t.test('a member that wakes from sleep restarts an open suspicion once and reaches the same verdict', async (t) => {
  const sim = new OverlaySim({ members: 5, seed: 25 })
  sim.run(2000)
  for (const index of [0, 1, 2, 3]) sim.network.cut(4, index) // silent to all, so that it is suspected for a while
  for (let waitedMs = 0; sim.core(0).member(sim.idOf(4))?.state !== 'suspect'; waitedMs += 50) {
    if (waitedMs > 30_000) throw new Error('it was never suspected')
    sim.run(50)
  }
  sim.command(0, (core, nowMs) => core.woke(nowMs))
  t.equal(sim.core(0).member(sim.idOf(4))?.state, 'suspect')
  sim.run(60_000)
  t.equal(sim.core(0).member(sim.idOf(4))?.state, 'dead')
})

t.test('T9: members that stop for up to 25 s, over and over, are never declared dead', async (t) => {
  for (const [members, count] of [
    [3, 1],
    [128, 16],
  ] as const) {
    for (const pausedMs of [8000, 25_000]) {
      const peace = measureSteadyState({ members, seed: 25 }, 60_000, pauseRepeatedly(count, pausedMs, 500))
      t.equal(peace.falseDead, 0, `${count} of ${members}, ${pausedMs} ms`)
    }
  }
})

t.test('when a host dies process by process, dead accusers do not keep a suspicion open forever', async (t) => {
  for (const seed of [13, 14]) {
    const sim = new OverlaySim({ members: 18, seed })
    sim.run(3000)
    const host = Array.from({ length: 13 }, (_, index) => index)
    for (const index of host) {
      sim.kill(index)
      sim.run(10)
    }
    for (const index of host) sim.powerOff(index)
    const isSettled = (): boolean => sim.live().every((index) => sim.core(index).hereCount === 5)
    t.ok(sim.runUntil(isSettled, 60_000) !== undefined, `seed ${seed}`)
  }
})

t.test('a lone member that sleeps a hundred times is woken no more often than before', async (t) => {
  const options = resolveSwimOptions()
  const core = new SwimCore({ id: 'lonelymember' as NodeId, epoch: 1, address: 'a:1', options, random: seededRandom(1) })
  let nowMs = 0
  core.start(0)
  const ticksIn = (durationMs: number): number => {
    const endMs = nowMs + durationMs
    let ticks = 0
    for (; core.wakeAtMs <= endMs; ticks++) {
      nowMs = Math.max(nowMs, core.wakeAtMs)
      core.tick(nowMs)
    }
    nowMs = endMs
    return ticks
  }
  const before = ticksIn(60_000)
  for (let sleep = 0; sleep < 100; sleep++) {
    core.woke(nowMs)
    ticksIn(1_000)
  }
  t.ok(ticksIn(60_000) < 1.5 * before)
})

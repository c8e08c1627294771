/**
 * Checks the SWIM failure detector against its numbered speed and cost targets (T1 to T17), with a few seeds and small simulated
 * groups. `npm run bench:overlay -- --sim` runs the long form.
 *
 * `detectDeath` crashes a process or powers off a machine, and measures how long the first member, the leader and all members
 * take to notice. `measureSteadyState` measures traffic and false detections while no member dies.
 */
import t, { type Test } from 'tap'
import {
  broadcast,
  detectDeath,
  healPartition,
  joinAll,
  measureSteadyState,
  meetAgain,
  OverlaySim,
  restartAll,
  restartOne,
  stallAtRandom,
} from '../../../unit/lab/sim/overlay/index.js'

const seeds = Array.from({ length: 10 }, (_, index) => index + 1)

function median(values: readonly (number | undefined)[]): number {
  const sorted = values.map((value) => value ?? Number.POSITIVE_INFINITY).sort((a, b) => a - b)
  return sorted[sorted.length >> 1] as number
}

/** Asserts that the median over all seeds meets the target, and that the worst seed takes at most twice the target. */
function assertMeetsTarget(t: Test, name: string, values: readonly (number | undefined)[], barMs: number): void {
  const middle = median(values)
  t.ok(middle <= barMs, `${name}: median ${middle} ms of at most ${barMs}`)
  const worst = Math.max(...values.map((value) => value ?? Number.POSITIVE_INFINITY))
  t.ok(worst <= 2 * barMs, `${name}: worst ${worst} ms (seed ${seeds[values.indexOf(worst)]})`)
}

t.test('T1, T2, T17: all members, including the leader, detect a crashed process quickly', async (t) => {
  for (const [members, firstMs, allMs] of [
    [3, 300, 500],
    [100, 500, 1000],
  ] as const) {
    const runs = seeds.map((seed) => detectDeath({ members, seed }, 'process'))
    assertMeetsTarget(
      t,
      `${members} first`,
      runs.map((run) => run.firstMs),
      firstMs,
    )
    assertMeetsTarget(
      t,
      `${members} all`,
      runs.map((run) => run.allMs),
      allMs,
    )
    assertMeetsTarget(
      t,
      `T17, ${members}: the leader`,
      runs.map((run) => run.leaderMs),
      firstMs + 200,
    )
  }
  const large = detectDeath({ members: 1000, seed: 1 }, 'process')
  t.ok((large.firstMs ?? 1e9) <= 500 && (large.allMs ?? 1e9) <= 1500, `1,000: ${large.firstMs} and ${large.allMs} ms`)
})

t.test('T2: a crash right after the group has formed is detected just as quickly', async (t) => {
  for (const members of [5, 10])
    for (const victim of [0, 1, 2]) {
      const all = seeds.map((seed) => {
        const sim = new OverlaySim({ members, seed, begin: 'cold' })
        for (let index = 1; index < members; index++) sim.connect(index, 0)
        sim.runUntil(() => sim.isConverged, 20_000, 1)
        sim.kill(victim)
        const id = sim.idOf(victim)
        return sim.runUntil(() => sim.live().every((index) => sim.core(index).record(id)?.state === 'dead'), 60_000, 1)
      })
      t.ok(
        Math.max(...all.map((ms) => ms ?? Number.POSITIVE_INFINITY)) <= 500,
        `member ${victim} of ${members}: ${all.join(', ')}`,
      )
    }
})

t.test('T3, T4, T17: all members, including the leader, detect an unresponsive machine when its suspicion expires', async (t) => {
  for (const [members, firstMs, allMs] of [
    [3, 4000, 4200],
    [100, 6000, 6500],
  ] as const) {
    const runs = seeds.map((seed) => detectDeath({ members, seed }, 'machine'))
    assertMeetsTarget(
      t,
      `${members} first`,
      runs.map((run) => run.firstMs),
      firstMs,
    )
    assertMeetsTarget(
      t,
      `${members} all`,
      runs.map((run) => run.allMs),
      allMs,
    )
    assertMeetsTarget(
      t,
      `T17, ${members}: the leader`,
      runs.map((run) => run.leaderMs),
      firstMs + 200,
    )
  }
})

// The limit is for a suspicion only, which comes well before the member is declared dead.
t.test('T3: an unresponsive machine is suspected within two rounds, in any probe order', async (t) => {
  for (const seed of seeds) {
    const sim = new OverlaySim({ members: 60, seed })
    sim.run(1500 + 100 * seed)
    let missed = false
    sim.watch(({ event, subject }) => {
      missed ||= event.type === 'suspect' && subject === seed
    })
    sim.powerOff(seed)
    const tookMs = sim.runUntil(() => missed, 20_000) ?? Number.POSITIVE_INFINITY
    t.ok(tookMs <= 3100, `seed ${seed}: missed after ${tookMs} ms`)
  }
})

t.test('T5: the simultaneous loss of a fifth of all machines is detected within 11 s', async (t) => {
  const runs = seeds.slice(0, 3).map((seed) => detectDeath({ members: 100, seed }, 'machine', 0.2))
  t.ok(median(runs.map((run) => run.allMs)) <= 11_000, `all known after ${runs.map((run) => run.allMs).join(', ')} ms`)
})

// A member's observers are its neighbours in a ring sorted by id. Relays are members that ping a target on another's behalf.
t.test('T5: when a fifth of the members fail at once, all are detected in time, even without their observers', async (t) => {
  // Without probing silent relays these cases took 15.2 and 14.1 s. Random probes reached the last of the adjacent dead after
  // 11 s.
  for (const seed of [6, 9]) {
    const { allMs } = detectDeath({ members: 100, seed }, 'machine', 0.2)
    t.ok((allMs ?? Number.POSITIVE_INFINITY) <= 11_000, `seed ${seed}: all known after ${allMs} ms`)
  }
})

t.test('T6, T7: updates reach all members, even with 20% packet loss', async (t) => {
  for (const [members, lossRate, barMs] of [
    [3, 0, 200],
    [100, 0, 900],
    [3, 0.2, 1000],
    [100, 0.2, 1300],
  ] as const) {
    // `broadcast` changes one member's metadata, and measures how long the others take to learn it.
    const runs = seeds.map((seed) => broadcast({ members, seed, conditions: { lossRate } }))
    assertMeetsTarget(
      t,
      `${members} at ${lossRate} loss`,
      runs.map((run) => run.allMs),
      barMs,
    )
  }
})

t.test('T8: random packet loss gets no member declared dead', async (t) => {
  for (const members of [3, 50])
    for (const lossRate of [0.1, 0.2]) {
      const peace = measureSteadyState({ members, seed: 3, conditions: { lossRate } }, 3_600_000 / members)
      t.equal(peace.falseDead, 0, `${members} members, ${lossRate} loss, ${peace.nodeHours} node-hours`)
    }
})

t.test('T10: repeated event-loop stalls of 2 to 20 s in ten of a hundred members cause no suspicions or deaths', async (t) => {
  const peace = measureSteadyState({ members: 100, seed: 1 }, 60_000, stallAtRandom(10, [2000, 20_000], 5000))
  t.equal(peace.falseDead, 0)
  t.equal(peace.suspicions, 0)
})

t.test('T11, T12: an idle member costs at most three packets and 350 bytes a second, in groups of 3 and 1,000', async (t) => {
  for (const [members, durationMs] of [
    [3, 60_000],
    [100, 60_000],
    [1000, 10_000],
  ] as const) {
    const peace = measureSteadyState({ members, seed: 4 }, durationMs)
    t.ok(peace.packetsPerSecond <= 3, `${members}: ${peace.packetsPerSecond} packets`)
    t.ok(peace.bytesPerSecond <= 350, `${members}: ${peace.bytesPerSecond} bytes`)
    t.equal(peace.suspicions, 0)
  }
})

t.test('T13: a member’s wake-ups and received packets do not grow from a hundred members to a thousand', async (t) => {
  /** Calls into the core per member and second. */
  const workOf = (members: number): { readonly wakes: number; readonly reads: number } => {
    const [sim, lastingMs] = [new OverlaySim({ members, seed: 4 }), 10_000]
    sim.run(3000)
    let [wakes, reads] = [0, 0]
    for (const core of sim.live().map((index) => sim.core(index))) {
      const { tick, receive } = core
      core.tick = (nowMs) => {
        wakes++
        return tick.call(core, nowMs)
      }
      core.receive = (...packet) => {
        reads++
        return receive.apply(core, packet)
      }
    }
    sim.run(lastingMs)
    const memberSeconds = (members * lastingMs) / 1000
    return { wakes: wakes / memberSeconds, reads: reads / memberSeconds }
  }
  const [small, large] = [workOf(100), workOf(1000)]
  for (const [what, most] of [
    ['wakes', 1.5],
    ['reads', 3],
  ] as const) {
    t.ok(small[what] >= 1 && small[what] <= most, `${what} a second: ${small[what]} among a hundred`)
    t.ok(large[what] <= 1.1 * small[what], `${what} a second: ${large[what]} among a thousand`)
  }
})

t.test('halves that start apart have the state that a partition leaves, and merge normally', async (t) => {
  for (const members of [3, 50]) {
    const partitioned = new OverlaySim({ members, seed: 5 })
    partitioned.run(2000)
    partitioned.network.split(new Map(partitioned.live().map((index) => [index, index % 2])))
    partitioned.run(60_000)
    const startedApart = new OverlaySim({ members, seed: 5, begin: 'apart' })
    startedApart.run(2000)
    for (const index of startedApart.live())
      t.equal(startedApart.core(index).digest, partitioned.core(index).digest, `member ${index} of ${members}`)
    const meetMs = median(seeds.slice(0, 3).map((seed) => meetAgain({ members, seed })))
    t.ok(meetMs <= 10_000, `${members}: ${meetMs} ms`)
  }
})

t.test('T14, T15, T16: the group converges after a partition, one restart, and a restart of all members', async (t) => {
  for (const [members, healMs, oneMs, allMs] of [
    [3, 5000, 1000, 2000],
    [50, 10_000, 1500, 5000],
  ] as const) {
    // Each scenario returns the time until all members agree again. The partition lasts 40 s, and the restarts and joins are
    // spread over 1 s.
    const some = seeds.slice(0, 3)
    t.ok(median(some.map((seed) => healPartition({ members, seed }, 40_000))) <= healMs, `${members} heal`)
    t.ok(median(some.map((seed) => restartOne({ members, seed }))) <= oneMs, `${members}: one restarts`)
    t.ok(median(some.map((seed) => restartAll({ members, seed }, 1000))) <= allMs, `${members}: all restart`)
    t.ok(median(some.map((seed) => joinAll({ members, seed }, 1000))) <= allMs, `${members}: all join`)
  }
})

t.test('the same seed gives the same result', async (t) => {
  const run = (): unknown => detectDeath({ members: 20, seed: 42, conditions: { lossRate: 0.1 } }, 'machine')
  t.strictSame(run(), run())
})

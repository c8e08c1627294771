/**
 * Checks that each fault of the SWIM membership simulator does what its name says, since other tests rely on that. `OverlaySim`
 * runs real failure detectors ("cores") in virtual time, and identifies members by index. A "link" is a TCP connection.
 */
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import type { SwimPacket } from '../../../../../lib/overlay/swim/index.js'
import { healthyNetwork, OverlayNetwork, OverlaySim } from '../../../../unit/lab/sim/overlay/index.js'

const networkWith = (conditions: Partial<typeof healthyNetwork>): OverlayNetwork =>
  new OverlayNetwork({ ...healthyNetwork, ...conditions }, seededRandom(1))
const times = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make)

interface Call {
  readonly what: 'tick' | 'receive'
  readonly atMs: number
  readonly from: number
}

/** Records the ticks and packets that one member's core receives from now on, in order. */
function callsOf(sim: OverlaySim, index: number): Call[] {
  const calls: Call[] = []
  const core = sim.core(index)
  const [tick, receive] = [core.tick.bind(core), core.receive.bind(core)]
  core.tick = (nowMs) => {
    calls.push({ what: 'tick', atMs: nowMs, from: index })
    return tick(nowMs)
  }
  core.receive = (nowMs, packet: SwimPacket, lane) => {
    calls.push({ what: 'receive', atMs: nowMs, from: sim.indexOf(packet.from) })
    return receive(nowMs, packet, lane)
  }
  return calls
}

/**
 * Collects the evidence with which others accuse `subject`, such as `refused` or `silent`, and the time of the first accusation.
 */
function recordEvidence(sim: OverlaySim, subject: number): { readonly saw: Set<string>; readonly atMs: () => number } {
  const [saw, at] = [new Set<string>(), { ms: Number.POSITIVE_INFINITY }]
  sim.watch(({ event, subject: about, atMs }) => {
    if (about !== subject) return
    for (const accusation of event.member.accusations) {
      at.ms = Math.min(at.ms, atMs)
      saw.add(accusation.saw)
    }
  })
  return { saw, atMs: () => at.ms }
}

t.test('latency: every packet takes a time within the bounds, and not always the same', async (t) => {
  const network = networkWith({ latencyMinMs: 20, latencyMaxMs: 30 })
  const delays = times(1_000, () => network.datagram(0, 1)).flat()
  t.equal(delays.length, 1_000)
  t.ok(delays.every((delay) => delay >= 20 && delay <= 30))
  t.ok(Math.max(...delays) - Math.min(...delays) > 8)
})

t.test('loss drops datagrams at the given rate, and only delays link messages', async (t) => {
  const network = networkWith({ lossRate: 0.2 })
  const lost = times(10_000, () => network.datagram(0, 1)).filter((copies) => copies.length === 0).length
  t.ok(Math.abs(lost - 2_000) < 150, `${lost} of 10,000`)
  const delays = times(10_000, () => network.segment())
  const late = delays.filter((delay) => delay > 200).length
  t.ok(Math.abs(late - 2_000) < 150, `${late} of 10,000 are sent again`)
  t.ok(delays.every(Number.isFinite))
})

t.test('a group tolerates duplicated and reordered packets', async (t) => {
  const sim = new OverlaySim({ members: 12, seed: 3, conditions: { duplicateRate: 0.3, latencyMinMs: 1, latencyMaxMs: 80 } })
  const network = networkWith({ duplicateRate: 0.3 })
  const deliveries = times(10_000, () => network.datagram(0, 1))
  t.ok(deliveries.every((copies) => copies.length >= 1))
  const doubled = deliveries.filter((copies) => copies.length === 2).length
  t.ok(Math.abs(doubled - 3_000) < 200, `${doubled} of 10,000`)
  const gone: string[] = []
  sim.watch(({ event }) => {
    if (event.type === 'failed' || event.type === 'left') gone.push(event.type)
  })
  sim.run(60_000)
  t.strictSame(gone, [])
  t.ok(sim.isConverged)
})

t.test('a one-way cut blocks one direction, and leaves the other open', async (t) => {
  const sim = new OverlaySim({ members: 5, seed: 4 })
  sim.run(2_000)
  sim.network.cut(0, 1)
  sim.run(100) // what is on its way arrives
  const [deaf, heard] = [callsOf(sim, 1), callsOf(sim, 0)]
  sim.run(30_000)
  t.notOk(deaf.some(({ what, from }) => what === 'receive' && from === 0))
  t.ok(heard.some(({ what, from }) => what === 'receive' && from === 1))
  sim.network.heal()
  sim.run(30_000)
  t.ok(
    deaf.some(({ what, from }) => what === 'receive' && from === 0),
    'packets arrive again after healing',
  )
})

t.test(
  'resets: a process that is killed ends its links, and its machine refuses; one that loses power is only silent',
  async (t) => {
    // Columns: the fault, the evidence that the others report (`silent` is a timeout), and whether they notice within 50 ms.
    for (const [how, saw, isAtOnce] of [
      ['kill', 'refused', true],
      ['powerOff', 'silent', false],
    ] as const) {
      const sim = new OverlaySim({ members: 10, seed: 5 })
      sim.run(2_000)
      const startMs = sim.nowMs
      const testimony = recordEvidence(sim, 3)
      sim[how](3)
      t.equal(sim.phase(3), how === 'kill' ? 'down' : 'gone')
      sim.run(30_000)
      t.strictSame([...testimony.saw], [saw], how)
      t.equal(testimony.atMs() - startMs < 50, isAtOnce, `${how}: first missed after ${testimony.atMs() - startMs} ms`)
    }
  },
)

t.test('a TCP reset does not cross a partition, so the other side only sees timeouts', async (t) => {
  const sim = new OverlaySim({ members: 4, seed: 6 })
  sim.run(2_000)
  const testimony = recordEvidence(sim, 3)
  sim.network.split(new Map([[3, 1]]))
  sim.kill(3)
  sim.run(30_000)
  t.strictSame([...testimony.saw], ['silent'])
})

t.test('a firewall refuses a connection at once, and a cut gives no response', async (t) => {
  const network = networkWith({})
  network.reject(0, 1)
  t.ok((network.connection(0, 1, 500) ?? 1e9) < 5, 'the refusal arrives at once')
  t.ok(network.isRejecting(0, 1))
  t.notOk(network.isRejecting(1, 0))
  network.heal()
  t.notOk(network.isRejecting(0, 1))
  network.cut(1, 0)
  t.equal(network.connection(0, 1, 10_000), undefined, 'its answer is lost, so there is none')
  network.heal()
  t.ok((network.connection(0, 1, 500) ?? 1e9) < 5)
})

t.test('a pause: nothing runs, packets wait, and then timers run before they are read', async (t) => {
  const sim = new OverlaySim({ members: 8, seed: 7 })
  sim.run(2_000)
  const calls = callsOf(sim, 2)
  const startMs = sim.nowMs
  sim.pause(2, 5_000)
  t.ok(sim.isPaused(2))
  sim.run(4_990)
  t.strictSame(calls, [], 'the paused member handles no tick or packet')
  sim.run(20)
  const first = calls.filter(({ atMs }) => atMs === startMs + 5_000)
  const reads = first.filter(({ what }) => what === 'receive').length
  t.equal(first[0]?.what, 'tick', 'timers first')
  t.ok(reads > 5, `then the ${reads} packets that waited`)
  t.notOk(sim.isPaused(2))
})

t.test('slow processing: one packet at a time, and timers wait while it is read', async (t) => {
  const sim = new OverlaySim({ members: 8, seed: 8 })
  sim.run(2_000)
  const calls = callsOf(sim, 2)
  /** Makes five members contact member 2 at once. Returns the milliseconds between its reads of their packets. */
  const burst = (): number[] => {
    calls.length = 0
    for (const index of [0, 1, 3, 4, 5]) sim.command(index, (core, nowMs) => core.join(nowMs, [sim.idOf(2)]))
    sim.run(1_000)
    const reads = calls.flatMap(({ what, atMs }) => (what === 'receive' ? [atMs] : []))
    return reads.slice(1, 5).map((atMs, at) => atMs - (reads[at] ?? 0))
  }
  t.ok(
    burst().every((gap) => gap < 2),
    'at once',
  )
  sim.slow(2, [50, 100])
  const gaps = burst()
  t.ok(
    gaps.every((gap) => gap >= 50 && gap <= 100),
    `${gaps.join()} ms apart`,
  )
  const reads = calls.filter(({ what }) => what === 'receive').map(({ atMs }) => atMs)
  const isBusyAt = (atMs: number): boolean => atMs > (reads[0] ?? 0) - 50 && atMs < (reads[4] ?? 0) && !reads.includes(atMs)
  t.notOk(calls.some(({ what, atMs }) => what === 'tick' && isBusyAt(atMs)))
  sim.slow(2, undefined)
  t.ok(
    burst().every((gap) => gap < 2),
    'as before',
  )
})

t.test('a local fault: no packet leaves the member', async (t) => {
  const sim = new OverlaySim({ members: 6, seed: 9 })
  sim.run(2_000)
  sim.setLocalFault(0, true)
  sim.run(100)
  const others = [1, 2, 3, 4, 5].map((index) => callsOf(sim, index))
  sim.run(20_000)
  t.notOk(others.flat().some(({ what, from }) => what === 'receive' && from === 0))
})

t.test('among 10,000 members, a dead process is detected in half a second and the update spreads', async (t) => {
  const sim = new OverlaySim({ members: 10_000, seed: 1 })
  sim.run(50)
  const aware = new Set<number>()
  sim.watch(({ event, subject, observer }) => {
    if (event.type === 'failed' && subject === 7) aware.add(observer)
  })
  sim.kill(7)
  t.ok(sim.runUntil(() => aware.size >= 100, 500) !== undefined, `${aware.size} know`)
})

/**
 * Tests SWIM membership when UDP is blocked, so that members must use TCP connections instead. Each case was found by random
 * fault injection and then minimised. In the simulator, `filterDatagrams` blocks a member's UDP, and `hide` makes it refuse
 * incoming connections, as if behind NAT. The group `isConverged` when all running members know each other and have identical
 * member tables. `runUntil` returns undefined on timeout.
 */
import t from 'tap'
import { OverlaySim } from '../../lab/sim/overlay/index.js'
import { eventsDuring } from './watching.js'

t.test('a firewall that closed during a partition does not keep the two sides apart', async (t) => {
  for (const members of [2, 3, 5]) {
    const sim = new OverlaySim({ members, seed: 1 })
    sim.run(2_000)
    sim.network.split(new Map([[0, 1]]))
    sim.run(30_000)
    sim.filterDatagrams(0)
    sim.run(30_000)
    t.notOk(sim.isConverged)
    sim.network.heal()
    t.ok(sim.runUntil(() => sim.isConverged, 60_000) !== undefined, `${members} members`)
  }
})

t.test('two members restarted in turn find each other, although one only dials out', async (t) => {
  const sim = new OverlaySim({ members: 2, seed: 1 })
  sim.hide(1)
  sim.filterDatagrams(1)
  sim.run(2_000)
  sim.kill(0)
  sim.run(5_000)
  sim.kill(1)
  sim.run(1_000)
  sim.restart(0)
  sim.run(1_000)
  sim.restart(1)
  t.ok(sim.runUntil(() => sim.isConverged, 60_000) !== undefined)
})

t.test('adjacent healthy members that accept no incoming connections are never suspected', async (t) => {
  for (const seed of [1, 2]) {
    const sim = new OverlaySim({ members: 8, seed, begin: 'cold' })
    // Members watch their successors in a ring sorted by id, so most of the hidden ones should watch members that they cannot
    // dial.
    const ring = Array.from({ length: 8 }, (_, at) => at).sort((a, b) => (sim.idOf(a) < sim.idOf(b) ? -1 : 1))
    const hidden = ring.slice(0, 6)
    const [open = 0, other = 0] = ring.slice(6)
    for (const index of hidden) {
      sim.hide(index)
      sim.filterDatagrams(index)
    }
    for (const [at, index] of [...hidden, other].entries()) sim.after(50 * (at + 1), () => sim.connect(index, open))
    sim.run(120_000)
    t.ok(sim.isConverged)
    const events = eventsDuring(sim, () => sim.run(60_000))
    t.same(events, [], `seed ${seed}`)
  }
})

t.test('the last remaining member does not mistake an unanswered datagram for a firewall', async (t) => {
  const sim = new OverlaySim({ members: 2, seed: 1 })
  sim.run(5_000)
  sim.filterDatagrams(0)
  sim.run(2_000)
  sim.kill(0)
  sim.run(60_000)
  t.equal(sim.core(1).member(sim.idOf(0))?.state, 'dead')
  // `both` means that it still uses UDP as well as TCP.
  t.equal(sim.core(1).member(sim.idOf(1))?.lanes, 'both')
})

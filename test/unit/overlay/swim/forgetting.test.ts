/**
 * Tests SWIM tombstones: the records of dead and left members, which are kept for a while to block late rumours and then
 * forgotten by all members. `OverlaySim` simulates a whole group in virtual time, and `IsolatedMember` runs one member whose
 * input the test supplies.
 */
import t from 'tap'
import { resolveSwimOptions } from '../../../../lib/overlay/swim/index.js'
import { OverlaySim } from '../../lab/sim/overlay/index.js'
import { alive, IsolatedMember, nodeId, packetsOfType } from './isolated-member.js'

t.test('an expired tombstone is not restored by members that still hold it', async (t) => {
  const sim = new OverlaySim({ members: 6, seed: 21, swim: { tombstoneMs: 40_000 } })
  const others = [0, 1, 2, 3, 4]
  // Each member prunes on its own schedule.
  for (const index of others) {
    sim.run(5_000)
    sim.restart(index)
  }
  sim.run(5_000)
  sim.kill(5)
  const knows = (index: number): boolean => sim.core(index).member(sim.idOf(5)) !== undefined
  const isDead = (): boolean => others.every((index) => sim.core(index).member(sim.idOf(5))?.state === 'dead')
  t.ok(sim.runUntil(isDead, 5_000))
  sim.run(35_000)
  t.ok(isDead(), 'the tombstone is kept while late rumours may still arrive')
  t.ok(
    sim.runUntil(() => others.filter(knows).length === 2, 40_000),
    'forgotten by one after the other',
  )
  // An update about another member makes them compare tables.
  sim.command(0, (core, nowMs) => core.update(nowMs, { meta: new Uint8Array([1]) }))
  t.ok(
    sim.runUntil(() => !others.some(knows), 35_000),
    'and by all',
  )
  t.equal(new Set(others.map((index) => sim.core(index).digest)).size, 1)
})

t.test('anti-entropy sends a death only to members that still consider the dead member present', async (t) => {
  // Member 1 of four knows that 3 is dead. Member 2 answers its sync request with `briefs`, summaries of its own records. Member
  // 1 may then `pull` the records that it lacks, and `share` those that 2 lacks.
  const one = new IsolatedMember(4, resolveSwimOptions(), [{ ...alive(3), state: 'dead' }])
  const briefs = [alive(1), alive(2), { ...alive(4), state: 'dead' as const }, { ...alive(5), state: 'left' as const }, alive(6)]
  one.requestSync(2)
  const sent = one.receive(2, { type: 'briefs', count: 1, buckets: [0], briefs })
  t.strictSame(
    packetsOfType(sent, 'pull').flatMap(({ message }) => message.ids),
    [nodeId(4), nodeId(6)],
    'it pulls the newly dead member 4 and the new member 6',
  )
  t.strictSame(packetsOfType(sent, 'share'), [], 'nothing is sent, because the members that the peer lacks are gone')
})

t.test('member tables that differ only in dead members have the same digest', async (t) => {
  // The third argument lists the tombstones that the member starts with. The digest is a hash of its member table.
  const [one, other] = [new IsolatedMember(4), new IsolatedMember(4, resolveSwimOptions(), [{ ...alive(9), state: 'dead' }])]
  t.equal(one.core.digest, other.core.digest)
  t.equal(other.core.members().length, one.core.members().length + 1)
  t.strictSame(packetsOfType(one.receive(2, { type: 'ping', seq: 1, digest: other.core.digest }), 'sync'), [])
})

t.test('tombstones from a previous run expire too', async (t) => {
  const one = new IsolatedMember(10, resolveSwimOptions({ tombstoneMs: 5_000 }), [
    { ...alive(5), state: 'dead' },
    { ...alive(6), state: 'left' },
  ])
  one.pass(4_900)
  t.equal(one.stateOf(5), 'dead')
  one.receive(7, { type: 'gossip' }, [{ ...alive(6), epoch: 2 }])
  one.pass(200)
  t.equal(one.stateOf(5), undefined)
  t.not(one.stateOf(6), undefined, 'the restarted member is present')
})

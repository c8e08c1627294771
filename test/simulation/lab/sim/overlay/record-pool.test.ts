/**
 * Tests `RecordPool`, which saves memory in the SWIM simulator by letting all simulated members share one object for equal
 * membership records.
 */
import * as fc from 'fast-check'
import t from 'tap'
import type { NodeId } from '../../../../../lib/base/ids.js'
import type { Accusation, MemberProfile, MemberRecord, SwimEvent } from '../../../../../lib/overlay/swim/index.js'
import { OverlaySim } from '../../../../unit/lab/sim/overlay/index.js'
import { RecordPool } from '../../../../unit/lab/sim/overlay/record-pool.js'

const ids = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb'] as NodeId[]
const profiles = ['a:1', 'b:1'].map((address): MemberProfile => ({ version: 1, address, lanes: 'both', meta: new Uint8Array() }))
const accusation: fc.Arbitrary<Accusation> = fc.record({
  by: fc.constantFrom(...ids),
  saw: fc.constantFrom('silent', 'refused'),
})
const record: fc.Arbitrary<MemberRecord> = fc.record({
  id: fc.constantFrom(...ids),
  epoch: fc.integer({ min: 1, max: 2 }),
  incarnation: fc.integer({ min: 1, max: 2 }),
  state: fc.constantFrom('alive', 'suspect', 'dead'),
  profileVersion: fc.integer({ min: 1, max: 2 }),
  profile: fc.constantFrom(undefined, ...profiles),
  accusations: fc.array(accusation, { maxLength: 2 }),
})

t.test('the pool returns an equal record, and the same object for a copy', async (t) => {
  await t.resolves(
    fc.assert(
      fc.property(fc.array(record, { minLength: 1, maxLength: 40 }), (records) => {
        const pool = new RecordPool(4)
        return records.every((input) => {
          const shared = pool.share(input)
          const copy = { ...input, accusations: input.accusations.map((each) => ({ ...each })) }
          const isEqual = JSON.stringify(shared) === JSON.stringify(copy) && shared.profile === input.profile
          return isEqual && pool.share(copy) === shared
        })
      }),
    ),
  )
})

t.test('members with equal records of a dead member share one object', async (t) => {
  const sim = new OverlaySim({ members: 20, seed: 1 })
  const failed: SwimEvent[] = []
  sim.watch(({ event }) => {
    if (event.type === 'failed') failed.push(event)
  })
  sim.run(1500)
  sim.kill(0)
  t.ok(sim.runUntil(() => failed.length === 19, 5000))
  const stored = Array.from({ length: 19 }, (_, at) => sim.core(at + 1).record(sim.idOf(0)))
  const values = new Map(stored.map((one) => [JSON.stringify(one), one]))
  t.equal(new Set(stored).size, values.size, 'one object per distinct record')
})

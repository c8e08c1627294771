/**
 * Tests two times that the leader tracks: how long ago a quorum last confirmed its leadership (`LeaderConfirmation`), and how
 * long ago it last replied to each node (`NodeContacts`).
 */
import t from 'tap'
import { NodeContacts } from '../../../../lib/control/dispatcher/contacts.js'
import { LeaderConfirmation } from '../../../../lib/control/dispatcher/leader-confirmation.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { SetClock } from '../../base/set-clock.js'

async function flush(): Promise<void> {
  for (let tick = 0; tick < 4; tick++) await Promise.resolve()
}

/** Starts a confirmation round every second. The test settles each round through `rounds`. */
function startConfirming(clock = new ManualClock()) {
  const rounds: PromiseWithResolvers<void>[] = []
  const confirmation = new LeaderConfirmation({
    clock,
    confirm: () => {
      const round = Promise.withResolvers<void>()
      rounds.push(round)
      return round.promise
    },
  })
  confirmation.begin(1_000)
  return { clock, rounds, confirmation }
}

t.test('a confirmation counts from the start of its round, not from the end', async (t) => {
  const { clock, rounds, confirmation } = startConfirming()
  t.equal(confirmation.agoMs(), undefined, 'not before the first')
  clock.advance(900)
  rounds[0]?.resolve()
  await flush()
  t.equal(confirmation.agoMs(), 900)
  clock.advance(100)
  t.equal(rounds.length, 2)
  t.equal(confirmation.agoMs(), 1_000, 'the second is not confirmed yet')
  clock.advance(50)
  rounds[1]?.resolve()
  await flush()
  t.equal(confirmation.agoMs(), 50)
  confirmation.end()
  t.equal(clock.pending, 0)
})

t.test('without a quorum the confirmation ages, and rounds are retried one at a time', async (t) => {
  const { clock, rounds, confirmation } = startConfirming()
  rounds[0]?.resolve()
  await flush()
  clock.advance(5_000)
  t.equal(rounds.length, 2, 'no round starts while the second is pending')
  rounds[1]?.reject(new Error('no quorum'))
  await flush()
  clock.advance(1_000)
  t.equal(rounds.length, 3)
  t.equal(confirmation.agoMs(), 6_000)
  confirmation.end()
})

t.test('a confirmation also ages while the machine is suspended', async (t) => {
  const clock = new SetClock()
  const { rounds, confirmation } = startConfirming(clock)
  rounds[0]?.resolve()
  await flush()
  // Only the wall clock jumps ahead, as it does after a suspend.
  clock.aheadMs = 3_600_000
  t.equal(confirmation.agoMs(), 3_600_000)
  confirmation.end()
})

t.test('silence counts from the last reply to a node, or else from the start of the term', async (t) => {
  const clock = new ManualClock()
  clock.advance(10_000)
  const contacts = new NodeContacts(clock)
  clock.advance(2_000)
  t.equal(contacts.silentMs('a'), 2_000)
  contacts.recordResponse('a')
  clock.advance(500)
  t.same([contacts.silentMs('a'), contacts.silentMs('b')], [500, 2_500])
})

import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { OwnVote } from '../../../../../lib/control/manager/members/own-vote.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import { levelFor } from '../../../../../lib/model/capabilities.js'

t.test('a start ends only once this manager has applied the change of voters that the leader has committed', async (t) => {
  const clock = new ManualClock()
  const level = levelFor('movingVotes')
  const records = [{ id: 'leader' }, { id: 'self', role: 'manager', process: { instance: 'first', readyAtMs: 0 } }]
  const reads: PromiseWithResolvers<void>[] = []
  const vote = new OwnVote({
    clock,
    electionMs: 1_000,
    logger: silentLogger,
    node: 'self',
    isPromoted: true,
    leaderNode: () => 'leader',
    facts: () => ({ records }),
    store: { view: () => ({ cluster: { level }, node: (id: string) => records.find((each) => each.id === id) }) },
    pool: { instance: 'first', link: () => ({ version: level }), call: async () => true },
    raft: { status: () => ({ appliedIndex: 7 }), read: () => reads[reads.push(Promise.withResolvers()) - 1]?.promise },
  } as never)
  const pass = async () => {
    await setImmediate()
    clock.advance(100)
    await setImmediate()
  }
  let hasSettled = false
  const settled = vote.settled(new AbortController().signal).then(() => (hasSettled = true))
  await pass()
  t.strictSame([reads.length, hasSettled], [1, false], 'the word of the leader is not enough')
  reads[0]?.reject(new Error('the leader has crashed'))
  await pass()
  t.strictSame([reads.length, hasSettled], [2, false], 'it asks again')
  reads[1]?.resolve()
  t.ok(await settled)
})

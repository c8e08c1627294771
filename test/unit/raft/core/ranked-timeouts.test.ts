import t from 'tap'
import { Peer, type PeerStart } from './harness.js'

function ticksToCampaign(id: number, leader: number | undefined, start: PeerStart = {}): number {
  const peer = new Peer(id, { ranksTimeouts: true, voters: [1, 2, 3, 4, 5], ...start })
  if (leader !== undefined) peer.step('MsgHeartbeat', leader, 1)
  let ticks = 0
  for (; peer.state === 'StateFollower' && ticks < 100; ticks++) peer.tick()
  return ticks
}

t.test('the followers of a silent leader campaign two ticks apart, once every voter has given up on it', async (t) => {
  t.same(
    [1, 2, 4, 5].map((id) => ticksToCampaign(id, 3)),
    [11, 13, 15, 17],
  )
})

t.test('without a known leader, the wait is random', async (t) => {
  t.equal(ticksToCampaign(1, undefined, { random: () => 0.99 }), 19)
  t.equal(ticksToCampaign(5, undefined, { random: () => 0 }), 10)
})

t.test('a learner has no turn, and does not delay a voter', async (t) => {
  const start = { voters: [2, 3, 4], learners: [1] }
  t.equal(ticksToCampaign(1, 3, start), 100)
  t.equal(ticksToCampaign(2, 3, start), 11)
})

/**
 * Tests `Succession`, which replaces a Raft leader that is reported dead without waiting for the election timeout. The voters
 * take turns to campaign. `dead(id)` returns this peer's position in that order, or undefined if it gets no new turn. `turn()`
 * campaigns if that is still needed.
 *
 * `group(n)` connects n cores, and `settle()` delivers all messages. A peer's `take()` returns what it sends.
 */
import t from 'tap'
import { Succession } from '../../../../lib/raft/core/index.js'
import { type Group, group } from './harness.js'

/** Three peers led by the first, as the runner configures them. */
function groupWithLeader(start = {}): Group {
  const peers = group(3, { preVote: true, checkQuorum: true, ...start })
  // With lease reads, a follower promises its leader not to vote for a while, and a starting peer is bound too. Let that initial
  // promise expire.
  for (const { node } of peers.peers) node.raft.ticksSincePromise = 1_000
  peers.elect(1)
  peers.peer(1).tick()
  peers.settle()
  return peers
}

t.test('the remaining voters campaign in turn, and the first wins without a tick', (t) => {
  const peers = groupWithLeader()
  const [second, third] = [2, 3].map((id) => new Succession(peers.peer(id).node)) as [Succession, Succession]
  t.equal(third.dead(1), 1)
  t.equal(second.dead(1), 0)
  t.equal(second.dead(1), undefined, 'a repeated report keeps the pending turn')
  peers.isolate(1)
  second.turn()
  peers.settle()
  t.equal(peers.peer(2).state, 'StateLeader')
  third.turn()
  peers.settle()
  t.equal(peers.peer(2).state, 'StateLeader', 'peer 3 does not campaign, because peer 2 has already won')
  t.equal(peers.peer(3).term, peers.peer(2).term)
  t.end()
})

t.test('a peer that has just voted does not campaign at its turn', (t) => {
  const peers = groupWithLeader()
  const follower = peers.peer(3)
  const succession = new Succession(follower.node)
  succession.dead(1)
  follower.step('MsgVote', 2, follower.term + 1, { index: 99, logTerm: 9 })
  follower.take()
  succession.turn()
  t.same(follower.take(), [])
  t.equal(succession.dead(1), 1, 'if nothing comes of it, it may try again')
  t.end()
})

t.test('a leader reported dead is followed again when its message arrives', (t) => {
  const peers = groupWithLeader()
  const succession = new Succession(peers.peer(3).node)
  succession.dead(1)
  t.equal(peers.peer(3).node.basicStatus().lead, 0)
  peers.peer(1).tick()
  peers.settle()
  succession.turn()
  t.equal(peers.peer(3).state, 'StateFollower')
  t.equal(peers.peer(3).node.basicStatus().lead, 1)
  t.equal(succession.dead(2), undefined, 'the death of another follower is no reason')
  t.end()
})

t.test('a peer with a vote promise ignores reports that its leader is dead', (t) => {
  const peers = groupWithLeader({ votePromise: 800 })
  t.equal(new Succession(peers.peer(2).node).dead(1), undefined)
  t.equal(peers.peer(2).node.basicStatus().lead, 1)
  t.end()
})

t.test('a candidate skips one turn to wait for votes, and campaigns again at the next', (t) => {
  const peers = groupWithLeader()
  const { node } = peers.peer(2)
  const succession = new Succession(node)
  succession.dead(1)
  peers.isolate(2)
  node.raft.becomePreCandidate()
  node.raft.becomeCandidate()
  peers.peer(2).take()
  const request = () => {
    succession.dead(1)
    succession.turn()
    return peers
      .peer(2)
      .take()
      .some(({ type }) => type === 'MsgPreVote')
  }
  t.notOk(request(), 'its turn was assigned in an earlier term')
  t.notOk(request(), 'it skips this turn to wait for votes')
  t.ok(request())
  t.end()
})

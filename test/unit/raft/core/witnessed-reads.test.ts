/** Tests the reads for which the asking follower stands in for a round of heartbeats. `reads.test.ts` explains the harness. */
import t from 'tap'
import { conf, entry, group, Peer, type PeerStart, snapshotAt } from './harness.js'

/** A leader in term 2, whose first entry is committed. */
function readyLeader(start: PeerStart = {}): Peer {
  const leader = new Peer(1, { hardState: { term: 1, vote: 0, commit: 0 }, ...start }).becomeLeader()
  const others = leader.node.raft.tracker.voters.ids().filter((id) => id !== 1)
  for (const id of others) leader.step('MsgVoteResp', id, leader.term)
  leader.take()
  for (const id of others) leader.step('MsgAppResp', id, leader.term, { index: leader.node.lastIndex() })
  return leader.settle()
}

function isAnsweredAtOnce(leader: Peer, id: number, term: number): boolean {
  leader.step('MsgReadIndex', id, 0, { index: term, entries: [entry(0, 0, 'r')] })
  return leader.take().some(({ type }) => type === 'MsgReadIndexResp')
}

const joint = (voters: number[], votersOutgoing: number[]) => ({
  snapshot: snapshotAt(1, 1, { ...conf(voters), votersOutgoing }),
  hardState: { term: 1, vote: 0, commit: 1 },
})

const cases: readonly [string, PeerStart, number, number, boolean][] = [
  ['a voter of three in the same term', {}, 2, 2, true],
  ['a voter in an earlier term', {}, 2, 1, false],
  ['a voter in a later term', {}, 2, 3, false],
  ['a voter of the last release, which sends no term', {}, 2, 0, false],
  ['a learner', { learners: [4] }, 4, 2, false],
  ['a stranger', {}, 9, 2, false],
  ['a voter of four', { voters: [1, 2, 3, 4] }, 2, 2, false],
  ['a voter of five', { voters: [1, 2, 3, 4, 5] }, 2, 2, false],
  ['a voter of both halves', joint([1, 2, 3], [1, 2, 4]), 2, 2, true],
  ['a voter of only the new half', joint([1, 2, 3], [1, 4, 5]), 2, 2, false],
  ['a voter of only the old half', joint([1, 4, 5], [1, 2, 3]), 2, 2, false],
]

for (const [name, start, id, term, expected] of cases)
  t.test(`${name} ${expected ? 'needs no' : 'needs a'} round of heartbeats`, async (t) => {
    const leader = readyLeader(start)
    t.equal(leader.node.witnessedIndex({ id, term }), expected ? leader.committed : undefined)
    t.equal(isAnsweredAtOnce(leader, id, term), expected)
  })

t.test('a witness counts only after the first commit of the term', async (t) => {
  const leader = new Peer(1, { log: [1], hardState: { term: 1, vote: 0, commit: 0 } }).becomeLeader()
  t.equal(leader.node.witnessedIndex({ id: 2, term: leader.term }), undefined)
})

t.test('a witnessed read includes what is committed and not yet applied', async (t) => {
  const leader = readyLeader()
  leader.propose('x')
  leader.take()
  leader.step('MsgAppResp', 2, leader.term, { index: 2 })
  t.equal(leader.node.witnessedIndex({ id: 3, term: leader.term }), 2)
})

t.test('only a leader accepts a witness', async (t) => {
  const cluster = group(3)
  cluster.elect(1)
  t.equal(cluster.peer(2).node.witnessedIndex({ id: 3, term: cluster.peer(2).term }), undefined)
})

t.test('a follower adds its term to its own reads, and not to those that it passes on', async (t) => {
  const cluster = group(3)
  cluster.elect(1)
  const follower = cluster.peer(2)
  follower.node.readIndex(Buffer.from('own'))
  follower.step('MsgReadIndex', 3, 0, { index: 7, entries: [entry(0, 0, 'other')] })
  t.match(follower.take(), [
    { from: 2, index: follower.term },
    { from: 3, index: 7 },
  ])
})

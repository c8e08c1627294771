/**
 * Tests how the Raft core proposes and applies membership changes. Titles cite sections (§) of the Raft thesis and, in brackets,
 * etcd's tests.
 *
 * A `Peer` is one core, by default one of three voters with an election timeout of 10 ticks. `step(type, from, term)` delivers a
 * message to it, and `take()` writes, applies and returns what it sends. `group(n)` connects n peers, and
 * `conf(voters, learners)` builds a configuration. `settle()` processes everything that is pending.
 *
 * A change of several voters passes through a joint configuration, in which both the old and the new voters need a majority. The
 * leader leaves it by itself (`auto`), or when the app proposes that (`explicit`).
 */
import t from 'tap'
import type { ConfChange, ConfChangeSingle, Entry } from '../../../../lib/raft/core/index.js'
import { conf, entry, type Group, group, Peer, snapshotAt } from './harness.js'

/** Parses a change. `v1 l2 r3` makes 1 a voter, makes 2 a learner and removes 3. An empty text leaves a joint configuration. */
function change(text: string, transition: ConfChange['transition'] = 'auto'): ConfChange {
  const changes =
    text === ''
      ? []
      : text.split(' ').map((word) => ({ type: word[0] as ConfChangeSingle['type'], nodeId: Number(word.slice(1)) }))
  return { transition, changes }
}

function elected(count: number, start: Parameters<typeof group>[1] = {}): Group {
  const cluster = group(count, start)
  cluster.elect(1)
  return cluster
}

function lastEntry(peer: Peer): Entry {
  const { log } = peer.node.raft
  return log.entriesFrom(log.lastIndex(), Number.POSITIVE_INFINITY)[0]!
}

t.test('§4.1: while a change is not applied another one is committed as an empty entry [StepIgnoreConfig]', (t) => {
  const leader = new Peer(1).becomeLeader().settle()
  leader.step('MsgAppResp', 2, 1, { index: 1 })
  leader.take()
  leader.node.proposeConfChange(change('v4'))
  t.match(lastEntry(leader), { type: 'EntryConfChangeV2', index: 2 })
  leader.node.proposeConfChange(change('v5'))
  t.match(lastEntry(leader), { type: 'EntryNormal', index: 3 })
  t.equal(lastEntry(leader).data.length, 0)
  leader.take()
  leader.step('MsgAppResp', 2, 1, { index: 3 })
  leader.take()
  t.same(leader.conf.voters, [1, 2, 3, 4])
  leader.node.proposeConfChange(change('v5'))
  t.match(lastEntry(leader), { type: 'EntryConfChangeV2', index: 4 }, 'applied, the next may come')
  t.end()
})

t.test('§4.1: a new leader accepts no change until it has applied its inherited log [NewLeaderPendingConfig]', (t) => {
  const leader = new Peer(1, { log: [1], hardState: { term: 1, vote: 0, commit: 0 } }).becomeLeader().settle()
  leader.node.proposeConfChange(change('v4'))
  t.equal(lastEntry(leader).type, 'EntryNormal', 'the change is ignored, because the inherited entry 1 might be a change too')
  leader.take()
  leader.step('MsgAppResp', 2, 2, { index: 3 })
  leader.take()
  leader.node.proposeConfChange(change('v4'))
  t.equal(lastEntry(leader).type, 'EntryConfChangeV2')
  t.end()
})

t.test('a change that is dropped does not stand in the way of the next', (t) => {
  const leader = new Peer(1, { voters: [1], maxUncommittedEntriesSize: 3 }).becomeLeader().settle()
  leader.propose('abc')
  t.equal(
    leader.proposalRejected(() => leader.node.proposeConfChange(change('v4'))),
    'too-much-uncommitted',
  )
  leader.take()
  leader.node.proposeConfChange(change('l4'))
  t.equal(lastEntry(leader).type, 'EntryConfChangeV2')
  t.end()
})

t.test('a joint configuration must be left before other changes, and only a joint one can be left', (t) => {
  const alone = new Peer(1, { voters: [1] }).becomeLeader().settle()
  alone.node.proposeConfChange(change(''))
  t.equal(lastEntry(alone).type, 'EntryNormal', 'not joint: nothing to leave')
  alone.take()
  alone.node.proposeConfChange(change('l4', 'explicit'))
  alone.take()
  t.same(alone.conf, { ...conf([1], [4]), votersOutgoing: [1] })
  alone.node.proposeConfChange(change('l5'))
  t.equal(lastEntry(alone).type, 'EntryNormal', 'joint: nothing but leaving')
  alone.take()
  alone.node.proposeConfChange(change(''))
  alone.take()
  t.same(alone.conf, conf([1], [4]))
  t.end()
})

t.test('validation of configuration changes can be disabled', (t) => {
  const leader = new Peer(1, { voters: [1], disableConfChangeValidation: true }).becomeLeader()
  leader.node.proposeConfChange(change('l2'))
  leader.node.proposeConfChange(change('l3'))
  leader.take()
  t.same(leader.conf, conf([1], [2, 3]))
  t.end()
})

t.test('an automatic joint configuration is left by one proposal, not by one for each applied entry', (t) => {
  const cluster = elected(3, { maxCommittedSizePerReady: 1 }) // applied one by one
  const leader = cluster.peer(1)
  leader.node.proposeConfChange(change('l4 l5'))
  for (const text of ['a', 'b', 'c']) leader.propose(text)
  cluster.settle()
  t.same(leader.conf, conf([1, 2, 3], [4, 5]))
  const changes = leader.applied.filter(({ type }) => type === 'EntryConfChangeV2')
  t.same(
    changes.map(({ index, data }) => [index, Buffer.from(data).toString()]),
    [
      [2, 'l4 l5'],
      [6, ''],
    ],
  )
  t.equal(leader.applied.length, 6, 'no refused proposal to leave has added an empty entry')
  for (const peer of cluster.peers) t.same(peer.conf, leader.conf)
  t.end()
})

t.test('an automatic joint configuration is left by the next leader if the first one fails [RawNodeJointAutoLeave]', (t) => {
  const cluster = elected(3)
  const leader = cluster.peer(1)
  leader.node.proposeConfChange(change('l4 l5'))
  // The leader’s proposal to leave, entry 3, reaches nobody.
  cluster.lost = (m) => m.from === 1 && m.entries.some(({ index }) => index >= 3)
  cluster.settle()
  t.equal(leader.conf.votersOutgoing.length, 3)
  cluster.isolate(1)
  cluster.elect(2)
  t.same(cluster.peer(2).conf, conf([1, 2, 3], [4, 5]))
  t.end()
})

t.test('leaving a joint configuration waits for a transfer, and resumes if the transfer fails', (t) => {
  const cluster = elected(3)
  const leader = cluster.peer(1)
  leader.node.proposeConfChange(change('l4 l5'))
  cluster.lost = (m) => m.type === 'MsgTimeoutNow' || m.to === 3 || m.from === 3
  leader.node.transferLeader(3)
  cluster.settle()
  t.ok(leader.conf.autoLeave, 'applied, and not left: proposals are refused')
  leader.tick(10)
  leader.propose('x')
  cluster.settle()
  t.same(leader.conf, conf([1, 2, 3], [4, 5]))
  t.end()
})

t.test('a change takes effect with what a quorum of the new configuration has stored [CommitAfterRemoveNode]', (t) => {
  const leader = new Peer(1, { voters: [1, 2] }).becomeLeader().settle()
  leader.step('MsgAppResp', 2, 1, { index: 1 })
  leader.take()
  leader.node.proposeConfChange(change('r2'))
  leader.propose('after')
  leader.take()
  leader.step('MsgAppResp', 2, 1, { index: 2 })
  leader.take()
  t.same(leader.conf.voters, [1])
  t.equal(leader.committed, 3, 'as the only voter, it commits the entry after the change alone')
  t.end()
})

t.test(
  'a new member is probed at once, and its silence is not held against the leader before it had a chance [AddNodeCheckQuorum]',
  (t) => {
    const leader = new Peer(1, { voters: [1], checkQuorum: true }).becomeLeader().settle()
    leader.node.proposeConfChange(change('v2'))
    const sent = leader.take()
    t.match(
      sent.filter((m) => m.to === 2),
      [{ type: 'MsgApp' }],
    )
    leader.tick(10)
    t.equal(leader.state, 'StateLeader')
    leader.tick(10)
    t.equal(leader.state, 'StateFollower', 'it steps down after a second election timeout without a response')
    t.end()
  },
)

t.test('a leader that is removed or made a learner takes no proposals; asked to, it steps down', (t) => {
  for (const type of ['r', 'l'] as const) {
    for (const stepDownOnRemoval of [true, false]) {
      const cluster = elected(3, { stepDownOnRemoval })
      const leader = cluster.peer(1)
      leader.node.proposeConfChange(change(`${type}1`))
      cluster.settle()
      t.equal(leader.state, stepDownOnRemoval ? 'StateFollower' : 'StateLeader')
      if (type === 'r') t.equal(leader.proposalRejected(), stepDownOnRemoval ? 'no-leader' : 'not-a-member')
      leader.node.campaign()
      t.not(leader.state, 'StateCandidate', 'nor does it campaign')
    }
  }
  t.end()
})

t.test('step refuses an acknowledgement from a removed member', (t) => {
  const cluster = elected(3)
  cluster.peer(1).node.proposeConfChange(change('r3'))
  cluster.settle()
  t.throws(() => cluster.peer(1).step('MsgAppResp', 3, 1, { index: 2 }), { code: 'ERR_STEP_PEER_NOT_FOUND' })
  t.end()
})

t.test('a change that a restored snapshot contains is not applied again', (t) => {
  const follower = new Peer(1)
  follower.step('MsgSnap', 2, 1, { snapshot: snapshotAt(20, 1, { ...conf([1, 2, 3, 4]), votersOutgoing: [1, 2, 3] }) })
  follower.take()
  const overtaken = change('v4', 'explicit')
  t.same(follower.node.applyConfChange(overtaken, 20).voters, [1, 2, 3, 4], 'it was queued when the snapshot came')
  t.throws(() => follower.node.applyConfChange(overtaken, 21), { code: 'ERR_CONF_CHANGE', message: 'config is already joint' })
  t.same(follower.node.applyConfChange(change(''), 22), conf([1, 2, 3, 4]))
  t.end()
})

t.test('an illegal change is refused and leaves everything as it was', (t) => {
  const { node } = new Peer(1)
  const before = node.status().config
  t.throws(() => node.applyConfChange(change('r1 r2 r3')), { code: 'ERR_CONF_CHANGE', message: 'removed all voters' })
  t.same(node.status().config, before)
  t.end()
})

t.test('a malformed forwarded configuration change has no effect', (t) => {
  const leader = new Peer(1, { voters: [1] }).becomeLeader().settle()
  const before = leader.node.raft.log.lastIndex()
  const bad = { ...entry(0, 0, 'v2 nonsense'), type: 'EntryConfChangeV2' as const }
  t.throws(() => leader.step('MsgProp', 2, 0, { entries: [entry(0, 0, 'good'), bad] }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.equal(leader.node.raft.log.lastIndex(), before)
  t.end()
})

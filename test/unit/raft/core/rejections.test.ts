/**
 * Tests three safeguards of the Raft core: a refused vote carries the voter's commit index, vote requests wait until the term is
 * durable, and an append that contradicts committed entries throws. `electionsAsInEtcd` disables the first two. The arguments of
 * `makeMessage` are type, from, to and term.
 */
import t from 'tap'
import {
  type Entry,
  encodeConfChange,
  MemoryStorage,
  makeMessage,
  type RaftOptions,
  RawNode,
  type Snapshot,
} from '../../../../lib/raft/core/index.js'

const normal = { type: 'EntryNormal', data: new Uint8Array(0) } as const

function snapshotAt(index: number, term: number): Snapshot {
  const confState = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  return { index, term, confState, data: new Uint8Array(0) }
}

/** Node 1 of three in term 2, with entries 2 to 4 of term 1, committed up to `commit`; the one at `removal` removes node 1. */
function node(commit: number, options: Partial<RaftOptions> = {}, removal?: number): RawNode {
  const entries = [2, 3, 4].map((index): Entry => {
    const content = index === removal ? encodeConfChange({ changes: [{ type: 'r', nodeId: 1 }] }) : normal
    return { ...content, term: 1, index }
  })
  const storage = new MemoryStorage({
    hardState: { term: 2, vote: 0, commit },
    snapshot: snapshotAt(1, 1),
    entries,
  })
  return new RawNode({ id: 1, electionTick: 10, heartbeatTick: 1, storage, ...options })
}

t.test('a candidate learns from a refusal what is committed, if it has that entry', (t) => {
  const candidate = node(1)
  candidate.campaign()
  candidate.step(makeMessage('MsgVoteResp', 2, 1, 3, { reject: true, commit: 3, logTerm: 2 }))
  t.equal(candidate.basicStatus().commit, 1, 'an entry of another term is not ours')
  candidate.step(makeMessage('MsgVoteResp', 2, 1, 3, { reject: true, commit: 9, logTerm: 1 }))
  t.equal(candidate.basicStatus().commit, 1, 'an index beyond the end of the log is ignored')
  candidate.step(makeMessage('MsgVoteResp', 2, 1, 3, { reject: true, commit: 3, logTerm: 1 }))
  t.equal(candidate.basicStatus().commit, 3)
  t.equal(candidate.basicStatus().raftState, 'StateCandidate')
  t.end()
})

t.test('a candidate that learns of a committed change of voters steps down, and later votes do not elect it', (t) => {
  const candidate = node(1, {}, 3)
  candidate.campaign()
  candidate.step(makeMessage('MsgVoteResp', 2, 1, 3, { reject: true, commit: 3, logTerm: 1 }))
  t.equal(candidate.basicStatus().raftState, 'StateFollower')
  for (const voter of [1, 3]) candidate.step(makeMessage('MsgVoteResp', voter, 1, 3))
  t.equal(candidate.basicStatus().raftState, 'StateFollower')
  t.equal(candidate.basicStatus().vote, 1, 'its vote in this term is given')
  t.end()
})

t.test('a refusal names the last committed entry, and in elections as in etcd it does not', (t) => {
  for (const electionsAsInEtcd of [false, true]) {
    for (const [request, responseType] of [
      ['MsgVote', 'MsgVoteResp'],
      ['MsgPreVote', 'MsgPreVoteResp'],
    ] as const) {
      const voter = node(3, { electionsAsInEtcd })
      voter.step(makeMessage(request, 2, 1, 3, { index: 1, logTerm: 1 }))
      const rejection = voter.ready().messages.find(({ type }) => type === responseType)
      t.match(rejection, { reject: true, commit: electionsAsInEtcd ? 0 : 3, logTerm: electionsAsInEtcd ? 0 : 1 })
    }
  }
  t.end()
})

t.test('a vote request waits for the write that makes its term durable, and in elections as in etcd it does not', (t) => {
  for (const electionsAsInEtcd of [false, true]) {
    const candidate = node(1, { electionsAsInEtcd, asyncStorageWrites: true })
    candidate.campaign()
    const { messages } = candidate.ready()
    const isRequest = ({ type }: { readonly type: string }): boolean => type === 'MsgVote'
    t.equal(messages.filter(isRequest).length, electionsAsInEtcd ? 2 : 0)
    const write = messages.find(({ type }) => type === 'MsgStorageAppend')
    t.match(write, { term: 3, vote: 1 })
    t.equal(write?.responses.filter(isRequest).length, electionsAsInEtcd ? 0 : 2)
  }
  t.end()
})

t.test('an append whose log differs from what is committed here is refused as another history, wherever it differs', (t) => {
  const entries = (from: number, ...terms: number[]): Entry[] => terms.map((term, at) => ({ ...normal, term, index: from + at }))
  const append = (index: number, logTerm: number, ...more: Entry[]) =>
    makeMessage('MsgApp', 2, 1, 3, { index, logTerm, entries: more, commit: 2 })
  for (const [what, message] of [
    ['the entry before, below the commit index', append(2, 3)],
    ['the entry before, at the commit index', append(3, 2)],
    ['the first new entry', append(1, 1, ...entries(2, 3))],
    ['a later entry', append(1, 1, ...entries(2, 1, 3, 3))],
    ['a snapshot', makeMessage('MsgSnap', 2, 1, 3, { snapshot: snapshotAt(3, 2) })],
  ] as const) {
    const follower = node(3)
    t.throws(
      () => follower.step(message),
      { code: 'ERR_OTHER_HISTORY', message: /^entry [23] is committed here in term 1/ },
      what,
    )
    t.equal(follower.basicStatus().commit, 3)
  }
  for (const [what, message] of [
    ['the same entries again', append(1, 1, ...entries(2, 1, 1, 1))],
    ['a different entry after the commit index', append(3, 1, ...entries(4, 3))],
    ['what is compacted here', append(0, 0, ...entries(1, 1))],
    ['a snapshot of the same history', makeMessage('MsgSnap', 2, 1, 3, { snapshot: snapshotAt(3, 1) })],
  ] as const) {
    const follower = node(3)
    follower.step(message)
    t.match(
      follower.ready().messages.find(({ type }) => type === 'MsgAppResp'),
      { reject: false },
      what,
    )
  }
  t.end()
})

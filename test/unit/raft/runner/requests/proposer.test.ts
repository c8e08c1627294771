/**
 * Tests `Proposer`, which queues commands and proposes them to the Raft core in batches when it is flushed. `Proposals` holds
 * each caller's promise until its entry is applied.
 */
import t from 'tap'
import { MemoryStorage, type Message, RawNode } from '../../../../../lib/raft/core/index.js'
import { resolveRunnerOptions } from '../../../../../lib/raft/runner/options.js'
import { Proposals } from '../../../../../lib/raft/runner/requests/proposals.js'
import { Proposer } from '../../../../../lib/raft/runner/requests/proposer.js'
import { voters } from '../cluster.js'

/**
 * Sets up a proposer on the leader of two voters. The follower acknowledges only the first entry. `drain` performs the core's
 * writes and returns the appends that it sends.
 */
function leader({ maxPendingProposals = 1000, maxUncommittedBytes = 1 << 20 } = {}) {
  const storage = new MemoryStorage({ snapshot: { index: 1, term: 1, confState: voters(1, 2), data: new Uint8Array(0) } })
  const node = new RawNode({
    id: 1,
    electionTick: 10,
    heartbeatTick: 1,
    storage,
    maxUncommittedEntriesSize: maxUncommittedBytes,
    disableProposalForwarding: true,
  })
  const options = resolveRunnerOptions({
    id: 1,
    clusterId: 'test',
    stateMachine: {
      appliedIndex: 0,
      apply: () => undefined,
      applied: () => undefined,
      snapshot: () => [],
      restore: async () => undefined,
    },
    transport: { send: () => true, sendSnapshotPiece: () => Promise.reject(new Error('none')) },
    clock: { now: () => 0, wallMs: () => 0, after: () => () => undefined, every: () => () => undefined },
    random: () => 0.5,
    maxPendingProposals,
  })
  const proposals = new Proposals(options.clock)
  const drain = (): readonly Message[] => {
    const sent: Message[] = []
    while (node.hasReady()) {
      const ready = node.ready()
      storage.append(ready.entries)
      if (ready.hardState !== undefined) storage.setHardState(ready.hardState)
      sent.push(...ready.messages.filter(({ type }) => type === 'MsgApp'))
      node.advance()
    }
    return sent
  }
  node.campaign()
  drain()
  node.step({ ...(node.raft.messages[0] ?? voteGranted(node)) })
  drain()
  // Once the follower has acknowledged an entry, the leader sends further appends without waiting for responses.
  node.step({ ...voteGranted(node), type: 'MsgAppResp', index: node.lastIndex() })
  drain()
  return { node, proposals, proposer: new Proposer(node, options, proposals), drain }
}

function voteGranted(node: RawNode): Message {
  const term = node.basicStatus().term
  return {
    type: 'MsgVoteResp',
    from: 2,
    to: 1,
    term,
    logTerm: 0,
    index: 0,
    entries: [],
    commit: 0,
    vote: 0,
    snapshot: null,
    reject: false,
    rejectHint: 0,
    context: null,
    responses: [],
  }
}

const command = (sizeBytes = 10): Uint8Array => new Uint8Array(sizeBytes).fill(1)

t.test('commands queued before a flush form one append message, in order, each with its own index', async (t) => {
  const { node, proposals, proposer, drain } = leader()
  const before = node.lastIndex()
  const outcomes = [1, 2, 3].map((size) => proposer.command(command(size), {}))
  t.equal(node.lastIndex(), before, 'nothing is proposed before the flush')
  proposer.flush()
  const [sent, ...others] = drain()
  t.same(
    sent?.entries.map(({ data }) => data.length),
    [1, 2, 3],
  )
  t.same(others, [])
  const { term } = node.basicStatus()
  for (const at of [2, 0, 1]) proposals.resolve(before + 1 + at, term, `result ${at}`)
  t.same(await Promise.all(outcomes), ['result 0', 'result 1', 'result 2'])
})

t.test('large batches are split, and a membership change follows all earlier commands', async (t) => {
  const { node, proposer, drain } = leader()
  const before = node.lastIndex()
  // A batch holds at most 48 KiB, which is two of these commands. `put` flushes them before it proposes the new learner.
  const all = Array.from({ length: 5 }, () => proposer.command(command(20_000), {}))
  const change = proposer.put(() => node.proposeConfChange({ changes: [{ type: 'l', nodeId: 3 }] }), {})
  t.equal(node.lastIndex(), before + 6)
  t.same(
    drain().map(({ entries }) => entries.map(({ index }) => index - before)),
    [[1, 2], [3, 4], [5], [6]],
  )
  void Promise.allSettled([...all, change])
})

t.test('commands that fit are proposed, and the others are refused with a reason', async (t) => {
  const { node, proposer } = leader({ maxUncommittedBytes: 2500 })
  const before = node.lastIndex()
  // The core accepts any size while nothing is uncommitted, so first leave 500 bytes uncommitted.
  void proposer.command(command(500), {})
  proposer.flush()
  const outcomes = [900, 1500, 600].map((size) => proposer.command(command(size), {}))
  const rejected = t.rejects(outcomes[1] as Promise<unknown>, { code: 'ERR_SKEIN_BUSY' })
  proposer.flush()
  await rejected
  t.equal(node.lastIndex(), before + 3, 'the one behind the refused one still fits')
})

t.test('a command aborted before the flush is never proposed, and after it has an unknown outcome', async (t) => {
  const { node, proposer } = leader()
  const before = node.lastIndex()
  const [early, late] = [new AbortController(), new AbortController()]
  const gone = t.rejects(proposer.command(command(), { signal: early.signal }), { code: 'ERR_SKEIN_ABORTED' })
  const unknown = t.rejects(proposer.command(command(), { signal: late.signal, requestId: 'mine' }), {
    code: 'ERR_SKEIN_OUTCOME_UNKNOWN',
    detail: { requestId: 'mine' },
  })
  early.abort()
  proposer.flush()
  t.equal(node.lastIndex(), before + 1)
  late.abort()
  await Promise.all([gone, unknown])
})

t.test('queued commands count as pending, and rejectQueued rejects them with its error', async (t) => {
  const { node, proposer } = leader({ maxPendingProposals: 2 })
  const before = node.lastIndex()
  const waiting = [1, 2].map(() => t.rejects(proposer.command(command(), {}), new Error('the end')))
  t.throws(() => proposer.command(command(), {}), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'maxPendingProposals' } })
  proposer.rejectQueued(new Error('the end'))
  await Promise.all(waiting)
  proposer.flush()
  t.equal(node.lastIndex(), before, 'nothing of it is proposed')
})

t.test('a follower refuses each command and names the leader', async (t) => {
  const { node, proposer } = leader()
  const outcomes = [1, 2].map(() =>
    t.rejects(proposer.command(command(), {}), { code: 'ERR_SKEIN_NOT_LEADER', detail: { leader: '2' } }),
  )
  node.step({ ...voteGranted(node), type: 'MsgHeartbeat', term: node.basicStatus().term + 1 })
  proposer.flush()
  await Promise.all(outcomes)
})

t.test('a command during a leadership transfer is refused so that the caller retries', async (t) => {
  const { node, proposer } = leader()
  node.transferLeader(2)
  const rejected = proposer.command(new Uint8Array(10), {})
  proposer.flush()
  await t.rejects(rejected, { code: 'ERR_SKEIN_NOT_LEADER' })
})

/** Tests a sole voter that waits for its learners 2 and 3 before it commits. An election timeout is ten ticks. */
import t from 'tap'
import { MemoryStorage, RawNode } from '../../../../lib/raft/core/index.js'
import { makeMessage } from '../../../../lib/raft/core/messages.js'

function soleVoter({ waitsForStandby = true } = {}) {
  const confState = { voters: [1], votersOutgoing: [], learners: [2, 3], learnersNext: [], autoLeave: false }
  const storage = new MemoryStorage({ snapshot: { index: 0, term: 0, confState, data: new Uint8Array() } })
  const node = new RawNode({ id: 1, storage, electionTick: 10, heartbeatTick: 1, waitsForStandby })
  const after = (action: () => void): number => {
    action()
    while (node.hasReady()) {
      storage.append(node.ready().entries)
      node.advance()
    }
    return node.lastIndex() - node.basicStatus().commit
  }
  after(() => node.campaign())
  // Each action returns the number of entries that are not committed afterwards.
  return {
    node,
    after,
    write: () => after(() => node.propose(Uint8Array.of(1))),
    stores: (id: number, behind = 0) =>
      after(() => node.step(makeMessage('MsgAppResp', id, 1, 1, { index: node.lastIndex() - behind }))),
    ticks: (count: number) => after(() => Array.from({ length: count }, () => after(() => node.tick()))),
  }
}

t.test('a write waits for a standby only once that has everything committed', async (t) => {
  const { write, stores } = soleVoter()
  t.strictSame([write(), stores(2, 1), write()], [0, 0, 0], 'it is behind')
  t.strictSame([stores(2), write(), write(), stores(2, 1), stores(2)], [0, 1, 2, 1, 0])
  t.strictSame([stores(3), write(), stores(3)], [0, 1, 0], 'one of two standbys is enough')
})

t.test('a standby stops counting when it is disconnected, or an entry has waited two election timeouts', async (t) => {
  const { node, after, write, stores, ticks } = soleVoter()
  t.strictSame([stores(2), ticks(50), write(), ticks(20), ticks(1)], [0, 0, 1, 1, 0])
  t.strictSame([write(), ticks(1), write()], [0, 0, 0], 'later writes do not wait')
  t.strictSame([stores(2), write()], [0, 1], 'until it has caught up')
  t.strictSame([after(() => node.reportUnreachable(2)), write()], [0, 0])
})

t.test('a standby that stores too slowly holds no entry for longer than that', async (t) => {
  const { write, stores, ticks } = soleVoter()
  stores(2)
  t.strictSame([write(), write(), ticks(15), stores(2, 1), ticks(5), ticks(1)], [1, 2, 2, 1, 1, 0])
})

t.test('under steady writes, a standby that is one round trip behind comes to count', async (t) => {
  const { write, stores, ticks } = soleVoter()
  const rounds = Array.from({ length: 10 }, () => [write(), ticks(1), stores(2, 1)])
  t.strictSame(
    [rounds[0], rounds.at(-1)],
    [
      [0, 0, 0],
      [2, 2, 1],
    ],
  )
})

t.test('a membership change does not wait, nor does a group without the option', async (t) => {
  const { node, after, write, stores } = soleVoter()
  t.strictSame([stores(2), write(), after(() => node.proposeConfChange({ changes: [{ type: 'v', nodeId: 3 }] }))], [0, 1, 0])
  const plain = soleVoter({ waitsForStandby: false })
  t.strictSame([plain.stores(2), plain.write()], [0, 0])
})

/** Tests that the Raft core names the step that a caller's own loop has left out. */
import t from 'tap'
import {
  decodeMessage,
  encodeMessage,
  MemoryStorage,
  type Message,
  makeMessage,
  RawNode,
} from '../../../../lib/entries/raft-core.js'
import { conf, entry, Peer, snapshotAt } from './harness.js'

function start(voters = [1], asyncStorageWrites = false) {
  const storage = new MemoryStorage({ snapshot: { index: 0, term: 0, confState: { voters } } as never })
  return { storage, node: new RawNode({ id: 1, storage, electionTick: 10, heartbeatTick: 1, asyncStorageWrites }) }
}

function loopWithout(step: 'append' | 'advance' | 'nothing'): RawNode {
  const { storage, node } = start()
  node.campaign()
  for (let round = 0; round < 5; round++) {
    const { hardState, entries } = node.ready()
    if (hardState !== undefined) storage.setHardState(hardState)
    if (step !== 'append') storage.append(entries)
    if (step !== 'advance') node.advance()
  }
  return node
}

t.test('a configuration needs only its voters', async (t) => {
  t.equal(loopWithout('nothing').basicStatus().raftState, 'StateLeader')
})

t.test('a forgotten step is named, and is not called a bug of skein', async (t) => {
  const code = 'ERR_SKEIN_PRECONDITION'
  t.throws(() => loopWithout('append'), { code, message: /storage\.append\(ready\.entries\)/ })
  t.throws(() => loopWithout('advance'), { code, message: /call advance\(\)/ })
  t.throws(() => start([1], true).node.advance(), { code, message: /responses/ })
  const { node } = start([1, 2])
  node.step(makeMessage('MsgSnap', 2, 1, 1, { snapshot: snapshotAt(5, 1, conf([1, 2])) }))
  node.ready()
  t.throws(() => node.advance(), { code, message: /storage\.applySnapshot\(ready\.snapshot\)/ })
})

const messages: readonly Message[] = [
  makeMessage('MsgApp', 2, 1, 1, { entries: [entry(1, 1, 'é'), entry(1, 2)], commit: 1 }),
  makeMessage('MsgHeartbeat', 2, 1, 1, { context: Uint8Array.of(0, 255) }),
  makeMessage('MsgSnap', 2, 1, 1, { snapshot: { ...snapshotAt(5, 1, conf([1, 2, 3])), data: Uint8Array.of(7) } }),
]

t.test('a message that has lost its bytes in JSON is refused with the remedy', async (t) => {
  for (const message of messages)
    t.throws(() => new Peer(1).node.step(JSON.parse(JSON.stringify(message))), {
      code: 'ERR_SKEIN_BAD_MESSAGE',
      message: /encodeMessage/,
    })
})

t.test('a message survives its text form', async (t) => {
  const decoded = messages.map((message) => decodeMessage(encodeMessage(message)))
  t.same(decoded.map(encodeMessage), messages.map(encodeMessage))
  t.equal(Buffer.from(decoded[0]?.entries[0]?.data ?? []).toString(), 'é')
  for (const message of decoded) t.doesNotThrow(() => new Peer(1).node.step(message))
  for (const text of ['', 'null', '{}', JSON.stringify(messages[0])])
    t.throws(() => decodeMessage(text), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

/**
 * Tests how a Raft leader batches appends for stragglers: followers that the last commit did not need. The outbox holds their
 * entries back for up to 20 ms or 16 entries. `group(n)` creates n Raft cores, and a core's `take()` returns the messages that it
 * sends.
 */
import t from 'tap'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import type { Message } from '../../../../../lib/raft/core/index.js'
import { RaftOutbox } from '../../../../../lib/raft/runner/wire/outbox.js'
import { decodeFrame, frameHead } from '../../../../../lib/raft/runner/wire/raft-codec.js'
import { Stragglers } from '../../../../../lib/raft/runner/wire/stragglers.js'
import { group } from '../../core/harness.js'

/** Peer 1 leads. Its frames reach the others only when the test delivers them. */
function leaderOf(count: number) {
  const peers = group(count)
  peers.elect(1)
  const [leader, clock] = [peers.peer(1), new ManualClock()]
  const stragglers = new Stragglers(leader.node)
  const frames = new Map<number, (readonly Message[])[]>()
  const transport = {
    send: (to: number, frame: Uint8Array) => !!frames.set(to, [...(frames.get(to) ?? []), decodeFrame(frameHead('c'), frame)]),
    sendSnapshotPiece: () => Promise.reject(new Error('no snapshots')),
  }
  const runCycle = (): void => {
    for (const message of leader.take()) outbox.push(message)
    stragglers.check()
    outbox.flush()
  }
  const outbox = new RaftOutbox(
    { clusterId: 'c', transport, clock },
    { wake: runCycle, unreachable: () => undefined, isStraggler: (to) => stragglers.has(to) },
  )
  return {
    leader,
    clock,
    outbox,
    runCycle,
    write(): void {
      leader.propose('x')
      runCycle()
    },
    /** Delivers a follower's frames and its answers. Returns the number of entries in each frame. */
    exchange(id: number): number[] {
      const arrived = frames.get(id)?.splice(0) ?? []
      for (const message of arrived.flat()) peers.deliver(message)
      for (const message of peers.peer(id).take()) peers.deliver(message)
      runCycle()
      return arrived.map((frame) => frame.flatMap(({ entries }) => entries).length)
    },
  }
}

t.test('a follower that the quorum does not need gets several entries in one frame', async (t) => {
  const { leader, clock, write, exchange } = leaderOf(3)
  write()
  // Peer 2 responds first and completes the quorum, which makes peer 3 a straggler.
  t.same([exchange(2), exchange(3)], [[1], [1]])
  for (let count = 0; count < 4; count++) {
    write()
    t.same([exchange(2), exchange(3)], [[1], []])
    t.equal(leader.committed, leader.node.lastIndex(), 'no commit waits for the clock')
  }
  clock.advance(20)
  t.same(exchange(3), [4])
  for (let count = 0; count < 16; count++) {
    write()
    exchange(2)
  }
  t.same(exchange(3), [16], 'enough entries do not wait for the clock')
})

t.test('when a follower stalls, a straggler replaces it in the quorum after one delay', async (t) => {
  const { leader, clock, write, exchange } = leaderOf(3)
  write()
  exchange(2)
  exchange(3)
  write()
  clock.advance(20)
  t.same(exchange(3), [1])
  t.equal(leader.committed, leader.node.lastIndex())
  write()
  t.same(exchange(3), [1], 'at once')
  t.equal(leader.committed, leader.node.lastIndex())
})

t.test('a quorum always gets its entries at once, whichever followers answered first', async (t) => {
  const { leader, write, exchange } = leaderOf(5)
  write()
  for (const id of [5, 3, 2, 4]) exchange(id)
  write()
  t.same([2, 3, 4, 5].map(exchange), [[], [1], [], [1]])
  t.equal(leader.committed, leader.node.lastIndex())
})

t.test('a heartbeat or a stop releases what is held, and leaves no timer', async (t) => {
  const { leader, clock, outbox, runCycle, write, exchange } = leaderOf(3)
  write()
  exchange(2)
  exchange(3)
  write()
  leader.tick()
  runCycle()
  // The frame without entries is the heartbeat.
  t.same(exchange(3), [0, 1])
  write()
  exchange(2)
  write()
  outbox.close('sent')
  t.equal(clock.pending, 0)
})

t.test('there are no stragglers during a leadership transfer or after stepping down', async (t) => {
  const { leader, write, exchange } = leaderOf(3)
  write()
  exchange(2)
  // `behindCommit` lists the followers that may be treated as stragglers.
  t.same(leader.node.behindCommit(), [3])
  leader.node.transferLeader(3)
  t.same(leader.node.behindCommit(), [])
  leader.step('MsgHeartbeat', 2, leader.term + 1)
  t.same(leader.node.behindCommit(), [])
})

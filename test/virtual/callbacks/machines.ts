/**
 * The rows for replicated state machines and Raft in the matrix that tests how skein handles bugs in an app's callbacks (see
 * `table.ts`).
 *
 * In each row, `faulty` wraps a correct callback with the mistake under test, such as throwing or never resolving. `outcomes`
 * gives the expected result for each mistake: works (the default), warns, fails, waits, or stalls (waits with a warning). `named`
 * matches a message that identifies the callback.
 */
import assert from 'node:assert/strict'
import { Raft } from '../../../lib/raft/raft.js'
import { RaftRunner, type RaftTransport } from '../../../lib/raft/runner/index.js'
import { MemoryFiles } from '../../../lib/raft/wal/index.js'
import { clock, freshDir, pass } from '../support.js'
import {
  all,
  awaited,
  badResult,
  type Cell,
  cancelling,
  type Outcomes,
  type Row,
  synchronous,
  whenAsync,
  whenThrowing,
} from './table.js'

type Method = (...args: never[]) => unknown

/** A state machine that counts its commands. `change` may replace each method. */
export function counter(change: (name: string, correct: Method) => Method = (_name, correct) => correct) {
  const state = { count: 0 }
  const method = (name: string, correct: Method) => change(name, correct) as never
  const codec = {
    version: 1,
    encode: method('encode', (command: unknown) => Buffer.from(JSON.stringify(command))),
    decode: method('decode', (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString())),
  }
  return {
    state,
    codec,
    apply: method('apply', () => ++state.count),
    query: method('query', () => state.count),
    snapshot: method('snapshot', () => [Buffer.of(state.count)]),
    restore: method('restore', async (chunks: AsyncIterable<Uint8Array>) => {
      state.count = (await all(chunks))[0]?.[0] ?? 0
    }),
  }
}

const faultyCounter = (cell: Cell, method: string) =>
  counter((name, correct) => (name === method ? cell.faulty(correct) : correct))

const singleMemberOptions = {
  id: 1,
  clusterId: 'test',
  bootstrap: [1],
  clock,
  transport: { send: () => true, sendSnapshotPiece: () => Promise.reject(new Error('no other member')) },
}

export async function startRaft({ atEnd }: Pick<Cell, 'atEnd'>, options: object = {}, listener = () => {}) {
  const raft = await Raft.open<unknown, unknown>({ ...singleMemberOptions, stateMachine: counter(), ...options })
  atEnd(() => raft.stop())
  raft.observe(listener)
  raft.start()
  await pass(100)
  return raft
}

/** Member 2 joins member 1 through a snapshot. `change` replaces methods of the leader's transport. */
export async function joinBySnapshot(
  cell: Pick<Cell, 'atEnd'>,
  { change = (_correct: RaftTransport): object => ({}), ofLeader = {}, ofFollower = {} },
) {
  const stateMachine = counter()
  const members = new Map<number, Raft<unknown, unknown>>()
  const transportOf = (from: number): RaftTransport => ({
    send(to, frame) {
      const buffer = Buffer.from(frame)
      clock.after(1, () => {
        members.get(to)?.receive(from, buffer)
        buffer.fill(0) // as a socket that reuses its buffer
      })
      return true
    },
    sendSnapshotPiece: (_to, piece) => follower.receiveSnapshotPiece(from, piece),
  })
  const leader = await startRaft(cell, {
    ...ofLeader,
    trailingEntries: 0,
    transport: { ...transportOf(1), ...change(transportOf(1)) },
  })
  const follower = await startRaft(cell, { id: 2, bootstrap: undefined, stateMachine, transport: transportOf(2), ...ofFollower })
  members.set(1, leader).set(2, follower)
  await leader.apply({})
  await leader.snapshot()
  await leader.addLearner(2)
  return { leader, follower, state: stateMachine.state }
}

/** Tests a method with the standalone Raft: applies a command, takes a snapshot, restarts, and expects the count 1. */
function raftRow(name: string, outcomes: Outcomes): Row {
  const method = name.split('.').at(-1) ?? ''
  return {
    covers: [name],
    variant: 'of skein/raft',
    named: new RegExp(`(stateMachine|codec)\\.${method}|${method}: expected`),
    outcomes,
    async run(cell) {
      const [files, after] = [new MemoryFiles(), faultyCounter(cell, method)]
      const first = await startRaft(cell, { files, stateMachine: faultyCounter(cell, method) })
      const { lastIndex } = first.status()
      await first.apply({ add: 1 }).catch(async (error: unknown) => {
        if (method !== 'apply') assert.equal(first.status().lastIndex, lastIndex, 'a faulty codec commits nothing')
        else if (cell.mistake !== 'rejects') assert.ok(await first.ended, 'an apply that throws stops its member')
        throw error
      })
      await first.snapshot()
      await first.stop()
      const second = await startRaft(cell, { files, stateMachine: after })
      assert.equal(await second.read(() => after.state.count), 1)
    },
  }
}

/** Tests a method with `peer.replicate`: proposes a command, queries, restarts the peer, and expects the count 1. */
function replicateRow(name: string, outcomes: Outcomes): Row {
  const method = name.split('.').at(-1) ?? ''
  return {
    covers: [name],
    variant: 'of replicate',
    named: new RegExp(`(machine|replicate) count.*(${method}|codec is async)`),
    outcomes,
    async run(cell) {
      const [dir, after] = [freshDir(cell.t), faultyCounter(cell, method)]
      const first = await cell.startPeer({ dir })
      const handle = await first.replicate('count', faultyCounter(cell, method))
      await handle.propose({ add: 1 })
      await handle.query({})
      await first.stop()
      const second = await cell.startPeer({ dir })
      assert.equal(await (await second.replicate('count', after)).read(() => after.state.count), 1)
    },
  }
}

function transportRow(method: keyof RaftTransport, outcomes: Outcomes): Row {
  return {
    covers: [`RaftTransport.${method}`],
    named: new RegExp(`transport\\.${method}`),
    outcomes,
    async run(cell) {
      const { leader, state } = await joinBySnapshot(cell, { change: (correct) => ({ [method]: cell.faulty(correct[method]) }) })
      await cell.until(() => leader.read(() => state.count === 1))
    },
  }
}

/**
 * The sets of outcomes: `whenThrowing` covers throws and rejections, `whenAsync` any returned promise, and `badResult` a missing
 * or mistyped result. With `synchronous`, an exception or a promise fails the operation. With `awaited`, an exception fails it,
 * and a hang (`never`) makes it wait. With `cancelling`, a throw fails it, but a rejection only warns. The mistake `stops` awaits
 * the second argument of `faulty` inside the callback.
 */
export const machineRows: readonly Row[] = [
  raftRow('StateMachine.codec.encode', { ...synchronous, ...badResult('fails') }),
  raftRow('StateMachine.codec.decode', synchronous),
  raftRow('StateMachine.apply', { ...whenAsync('warns'), ...whenThrowing('fails'), async: 'fails', never: 'stalls' }),
  raftRow('StateMachine.snapshot', { ...awaited, ...badResult('fails') }),
  raftRow('StateMachine.restore', { ...awaited, never: 'stalls' }),
  replicateRow('Codec.encode', { ...synchronous, ...badResult('fails') }),
  replicateRow('Codec.decode', synchronous),
  replicateRow('StateMachine.apply', synchronous),
  replicateRow('StateMachine.query', synchronous),
  replicateRow('StateMachine.snapshot', { ...whenThrowing('fails'), ...badResult('fails'), never: 'fails' }),
  replicateRow('StateMachine.restore', { ...whenThrowing('fails'), never: 'fails' }),
  // A transport may lose frames, so one that never sends looks like a partition.
  transportRow('send', { ...awaited, rejects: 'stalls' }),
  transportRow('sendSnapshotPiece', { ...whenThrowing('stalls'), ...badResult('stalls'), never: 'waits' }),
  {
    covers: ['PeerOptions.machines'],
    named: /machines?[. ]count/,
    outcomes: { ...synchronous, ...badResult('fails') },
    async run({ faulty, startPeer }) {
      const peer = await startPeer({ machines: { count: faulty(() => counter()) } })
      assert.equal(await (await peer.replicate('count', { codec: counter().codec })).propose({}), 1)
    },
  },
  {
    covers: ['Replicated.read(look)'],
    named: /read:/,
    outcomes: { ...awaited, stops: 'works' },
    async run({ faulty, startPeer }) {
      const peer = await startPeer()
      await (await peer.replicate('count', counter())).read(faulty(undefined, () => peer.stop()))
    },
  },
  ...(['linearizable', 'lease'] as const).map(
    (consistency): Row => ({
      covers: [consistency === 'lease' ? 'RaftRunner.readByLease(look)' : 'Raft.read(look)'],
      named: /read:/,
      outcomes: { ...awaited, stops: 'works' },
      async run(cell) {
        const raft = await startRaft(cell, { leaseReads: true })
        await cell.until(() => raft.status().role === 'leader')
        await raft.read(
          cell.faulty(undefined, () => raft.stop()),
          { consistency },
        )
      },
    }),
  ),
  {
    covers: ['Raft.observe(listener)', 'RaftRunner.observe(listener)'],
    named: /a listener of observe/,
    outcomes: cancelling,
    async run(cell) {
      const raft = await startRaft(cell, {}, cell.faulty())
      assert.equal(await raft.apply({}), 1)
      assert.deepEqual(raft.status().conf.voters, [1])
    },
  },
  {
    covers: ['RaftRunnerOptions.onSnapshotFailed'],
    named: /onSnapshotFailed/,
    outcomes: whenThrowing('warns'),
    async run(cell) {
      const raft = await startRaft(cell, { stateMachine: { ...counter(), snapshot() {} }, onSnapshotFailed: cell.faulty() })
      await assert.rejects(raft.snapshot())
      assert.equal(await raft.apply({}), 1)
    },
  },
  {
    covers: ['StateMachine.applied'],
    named: /stateMachine\.applied/,
    outcomes: cancelling,
    async run({ faulty, atEnd }) {
      const bootstrap = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
      const stateMachine = { ...counter(), appliedIndex: 0, applied: faulty() }
      const runner = await RaftRunner.open({ ...singleMemberOptions, bootstrap, stateMachine, random: () => 0.5 })
      atEnd(() => runner.stop())
      runner.start()
      await pass(100)
      assert.equal(await runner.propose(Buffer.of(1)), 1)
    },
  },
]

/**
 * Tests that a Raft snapshot holds the state at its index, however the state machine returns its chunks. If it included a later
 * command, a restart would replay that command and count it twice.
 *
 * `snapshotForms` wraps a function in each supported form of `snapshot()`, such as a generator or a promise. `Group` runs peers
 * in this process with a state machine that sums numbers, and `found` bootstraps them and returns the leader.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { seededRandom } from '../../../lib/base/random.js'
import { systemClock } from '../../../lib/base/system.js'
import { RaftRunner } from '../../../lib/raft/runner/index.js'
import { eventually, freshDir } from '../../support/cluster.js'
import { snapshotForms } from '../../support/snapshot-forms.js'
import { Group, SumMachine } from './raft-group.js'

const writes = 300

for (const [form, snapshotOf] of Object.entries(snapshotForms)) {
  t.test(`after a restart from ${form}, each command counts once`, async (t) => {
    const [group, dir] = [new Group(), freshDir(t)]
    t.teardown(() => group.end())
    const start = async () => {
      const stateMachine = new SumMachine()
      stateMachine.snapshot = snapshotOf(() => [Buffer.from(' '), Buffer.from(String(stateMachine.sum))]) as never
      const { raft } = await group.start(1, { bootstrap: [1], dir, stateMachine, snapshotEveryEntries: 20 })
      await group.leader()
      return { raft, stateMachine }
    }
    const { raft } = await start()
    const clients = Array.from({ length: 10 }, async () => {
      for (let count = 0; count < writes / 10; count++) await raft.apply({ add: 1 })
    })
    await Promise.all(clients)
    await eventually('a snapshot', async () => raft.metrics().snapshotsTaken > 0)
    await group.stop(1)
    const again = await start()
    t.equal(await again.raft.read(() => again.stateMachine.sum), writes)
  })

  // The same check for `RaftRunner`, the lower-level API on which the peers of a `Group` are built.
  t.test(`the runner's own machine may return ${form}`, async (t) => {
    const dir = freshDir(t)
    const open = async () => {
      const state = { count: 0 }
      const stateMachine = {
        appliedIndex: 0,
        apply: () => ++state.count,
        applied() {},
        snapshot: snapshotOf(() => [Buffer.from(' '), Buffer.from(String(state.count))]),
        async restore(chunks: AsyncIterable<Uint8Array>) {
          for await (const chunk of chunks) state.count = Number(Buffer.from(chunk))
        },
      }
      const bootstrap = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
      const transport = { send: () => false, sendSnapshotPiece: () => Promise.reject(new Error('no peer')) }
      const runner = await RaftRunner.open({
        id: 1,
        clusterId: 'forms',
        dir,
        bootstrap,
        transport,
        stateMachine,
        clock: systemClock,
        random: seededRandom(1),
      })
      t.teardown(() => runner.stop())
      runner.start()
      await eventually(
        'a leader',
        async () => runner.status().role === 'leader' && runner.status().appliedIndex === runner.status().lastIndex,
      )
      return { runner, state }
    }
    const { runner } = await open()
    await runner.propose(Buffer.of(1))
    await Promise.all([runner.snapshot(), setImmediate().then(() => runner.propose(Buffer.of(1)))])
    await runner.stop()
    t.equal((await open()).state.count, 2)
  })
}

t.test('a pending snapshot pauses commands, but not heartbeats', async (t) => {
  const group = new Group()
  t.teardown(() => group.end())
  const { raft, machine } = await group.found(1, 2, 3)
  const [called, chunks] = [Promise.withResolvers<void>(), Promise.withResolvers<Uint8Array[]>()]
  machine.snapshot = (() => {
    called.resolve()
    return chunks.promise
  }) as never
  const taken = raft.snapshot()
  await called.promise
  const applied = raft.apply({ add: 1 })
  const followers = group.members.filter((each) => each.raft !== raft)
  await group.until(() => followers.every((each) => each.machine.sum === 1))
  t.equal(machine.sum, 0, 'the followers have learnt of the commit, and the leader has not applied it')
  chunks.resolve([Buffer.from('0')])
  await taken
  t.equal(await applied, 1)
})

t.test('a repeated snapshot error is reported once, and a successful snapshot clears it from the status', async (t) => {
  const [group, reasons] = [new Group(), [] as string[]]
  t.teardown(() => group.end())
  const { raft, machine } = await group.start(1, { bootstrap: [1], onSnapshotFailed: (reason) => void reasons.push(reason) })
  await group.leader()
  const { snapshot } = machine
  for (const broken of [
    () => Promise.reject(new Error('disk gone')),
    () => Promise.reject(new Error('disk gone')),
    () => Buffer.of(1),
  ]) {
    machine.snapshot = broken as never
    await t.rejects(raft.snapshot())
  }
  t.strictSame(reasons, ['disk gone', 'snapshot: expected an iterable of chunks, such as [bytes]'])
  t.equal(raft.status().snapshotFailure, reasons[1])
  machine.snapshot = snapshot
  await raft.apply({ add: 1 })
  await raft.snapshot()
  t.equal(raft.status().snapshotFailure, undefined)
})

/** Tests what the public `Raft` class says and does after a newcomer's mistakes. `Group` runs its members in this process. */
import t, { type Test } from 'tap'
import { ManualClock } from '../../../lib/lab/testing/manual-clock.js'
import { MemoryStorage, RawNode } from '../../../lib/raft/core/index.js'
import { RaftRunner } from '../../../lib/raft/runner/index.js'
import { Group, type Member, SumMachine } from '../../unit/raft/raft-group.js'

function setUp(t: Test) {
  const [group, warnings] = [new Group(), [] as string[]]
  t.teardown(() => group.end())
  t.capture(process, 'emitWarning', (warning: unknown) => void warnings.push(String(warning)))
  return { group, warnings }
}

const mayApplyTwice = { code: 'ERR_SKEIN_OUTCOME_UNKNOWN', message: /may apply it twice.*requestId/, detail: { requestId: /./ } }

t.test('an unknown outcome advises a retry only if that is applied once', async (t) => {
  const { group } = setUp(t)
  const { raft } = await group.found(1, 2, 3)
  group.cut(raft.id)
  await Promise.all([
    t.rejects(raft.apply({ add: 1 }), mayApplyTwice),
    t.rejects(raft.apply({ add: 1 }, { requestId: 'a' }), {
      message: /Retry with the same request id$/,
      detail: { requestId: 'a' },
    }),
  ])
})

t.test('a runner promises no deduplication, and says how to repeat a change of members', async (t) => {
  const clock = new ManualClock()
  const runner = await RaftRunner.open({
    ...{ id: 1, clusterId: 'bytes', clock, random: Math.random },
    bootstrap: { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    transport: { send: () => true, sendSnapshotPiece: async () => new Uint8Array(0) },
    stateMachine: { appliedIndex: 0, apply() {}, applied() {}, snapshot: () => [], async restore() {} },
  })
  t.teardown(() => runner.stop())
  const leads = new Promise((resolve) =>
    runner.observe((event) => event.type === 'role' && event.role === 'leader' && resolve(0)),
  )
  runner.start()
  runner.campaign()
  await leads
  await runner.changeConf({ changes: [{ type: 'v', nodeId: 2 }] })
  await Promise.all([
    t.rejects(runner.propose(Uint8Array.of(1), { requestId: 'a' }), { message: /may apply it twice.*state machine/ }),
    t.rejects(runner.changeConf({ changes: [{ type: 'l', nodeId: 3 }] }), { message: /status\(\)\.conf/ }),
    runner.stop(),
  ])
})

t.test('a removal can be repeated, and the removed member says why it cannot read', async (t) => {
  const { group } = setUp(t)
  const { raft } = await group.found(1, 2, 3)
  const { raft: removed } = group.members.find((each) => each.raft !== raft) as Member
  t.same(await raft.remove(removed.id), await raft.remove(removed.id))
  await t.rejects(raft.remove(9), { code: 'ERR_SKEIN_NOT_FOUND' }, 'an id that never was a member')
  await group.until(() => !removed.status().conf.voters.includes(removed.id))
  const error = { code: 'ERR_SKEIN_REMOVED', message: /was removed/ }
  await t.rejects(async () => removed.read(() => 0), error)
  await t.rejects(async () => removed.barrier(), error)
  t.equal(await removed.read(() => 7, { consistency: 'stale' }), 7)
})

t.test('a member that was never added does not blame the quorum', async (t) => {
  const { raft } = await setUp(t).group.start(1)
  await t.rejects(raft.barrier({ deadlineMs: 1 }), { code: 'ERR_SKEIN_NO_QUORUM', message: /not a member/ })
})

t.test('a later member that was given bootstrap is told to leave it out', async (t) => {
  const { group, warnings } = setUp(t)
  const leader = await group.found(1, 2, 3)
  const { raft } = await group.start(4, { bootstrap: [1, 2, 3, 4] })
  await leader.raft.addLearner(4)
  t.match(await raft.ended, { code: 'ERR_SKEIN_INVALID_OPTION', message: /without bootstrap/, detail: { option: 'bootstrap' } })
  t.match(warnings, [/^Raft member 4: stopped: .*bootstrap/])
})

t.test('a later member stops if its bootstrap list has the length of the real one', async (t) => {
  const { group } = setUp(t)
  const leader = await group.found(1, 2, 3)
  const { raft } = await group.start(4, { bootstrap: [1, 2, 4] })
  await leader.raft.addLearner(4)
  await group.until(() => leader.raft.status().progress.get(4)?.state === 'StateReplicate')
  await t.rejects(async () => raft.barrier(), 'it would count majorities without member 3')
  await raft.stop()
  t.match(await raft.ended, { code: 'ERR_SKEIN_INVALID_OPTION', message: /without bootstrap/, detail: { option: 'bootstrap' } })
})

t.test('a member that has bootstrapped a group of its own stops when another leader adds it', async (t) => {
  const { group } = setUp(t)
  const leader = await group.found(1)
  const { raft } = await group.start(2, { bootstrap: [2] })
  await group.until(() => raft.status().role === 'leader')
  await leader.raft.addLearner(2)
  t.match(await raft.ended, { code: 'ERR_SKEIN_INVALID_OPTION', message: /without bootstrap/, detail: { option: 'bootstrap' } })
  await t.resolves(leader.raft.apply({ add: 1 }))
})

t.test('without bootstrap, such a member keeps its own data and refuses the other leader', async (t) => {
  const { group, warnings } = setUp(t)
  const leader = await group.found(1)
  const dir = t.testdir()
  const first = await group.start(2, { bootstrap: [2], dir })
  await group.until(() => first.raft.status().role === 'leader')
  await first.raft.apply({ add: 5 })
  await first.raft.stop()
  const { raft, machine } = await group.start(2, { dir })
  await leader.raft.apply({ add: 1 })
  await leader.raft.addLearner(2)
  await group.until(() => warnings.length > 0)
  t.match(warnings, [/^Raft member 2: member 1 also leads.*bootstrap/])
  t.equal(await raft.read(() => machine.sum), 5)
})

t.test('frames of another cluster, or with an id as a text, warn once', async (t) => {
  const { group, warnings } = setUp(t)
  const { raft } = await group.start(1, { bootstrap: [1, 2], electionTicks: 10_000 })
  await group.start(2, { bootstrap: [1, 2], clusterId: 'other', electionTicks: 3 })
  await group.until(() => raft.metrics().framesDropped > 1)
  for (const _ of [1, 2, 3]) raft.receive('2' as never, Uint8Array.of(1))
  t.match(warnings, [/cluster other.*sums.*clusterId/, /id as a number/])
  t.equal(warnings.length, 2)
})

const usedBefore = { code: 'ERR_SKEIN_INVALID_OPTION', message: /twice.*each Raft.open/, detail: { option: 'stateMachine' } }

t.test('a state machine that has commands cannot be opened on their log again', async (t) => {
  const { group } = setUp(t)
  const stateMachine = new SumMachine()
  const snapshots = t.capture(stateMachine, 'snapshot', stateMachine.snapshot)
  const options = { bootstrap: [1], dir: t.testdir(), stateMachine }
  await group.start(1, options)
  await group.end()
  await group.start(1, options)
  await (await group.leader()).raft.apply({ add: 5 })
  await group.end()
  await t.rejects(group.start(1, options), usedBefore)
  t.equal(stateMachine.sum, 5)
  t.same(snapshots(), [], 'snapshot may have side effects, so only a real snapshot calls it')
})

t.test('members cannot share a state machine', async (t) => {
  const { group } = setUp(t)
  const options = { bootstrap: [1, 2], stateMachine: new SumMachine() }
  await group.start(1, options)
  await t.rejects(group.start(2, options), usedBefore)
})

t.test('an async apply is rejected', async (t) => {
  const stateMachine = Object.assign(new SumMachine(), { async apply() {} }) as never
  await t.rejects(setUp(t).group.start(1, { stateMachine }), { code: 'ERR_SKEIN_INVALID_OPTION', message: /apply.*synchronous/ })
})

t.test("a storage serves a restart of its own node, and warns of another node's", async (t) => {
  const { warnings } = setUp(t)
  const options = { storage: new MemoryStorage(), electionTick: 10, heartbeatTick: 1 }
  for (const id of [1, 1]) new RawNode({ ...options, id })
  t.same(warnings, [])
  new RawNode({ ...options, id: 2 })
  t.match(warnings, [/storage.*node 1.*node 2/])
})

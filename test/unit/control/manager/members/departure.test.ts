/** Tests how a manager that is shutting down transfers its leadership, and gives up its vote. */
import t from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { type DepartureDeps, giveUpVote, handOver } from '../../../../../lib/control/manager/members/departure.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import { levelFor } from '../../../../../lib/model/capabilities.js'

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/**
 * Three managers with the leader `a`. No leadership transfer ever completes. `tried` collects the Raft id of each transfer's
 * target, and `leave` makes membership report that a manager has left.
 */
function leader() {
  const left = new Set<string>()
  const tried: number[] = []
  const listeners = new Set<() => void>()
  const names = ['a', 'b', 'c']
  const voters = [1, 2, 3]
  const deps = {
    node: 'a',
    logger: silentLogger,
    features: () => ({ all: [] }),
    ownVote: () => ({ hasResigned: true, isRecorded: true }),
    raft: {
      status: () => ({
        id: 1,
        role: 'leader',
        conf: { voters, votersOutgoing: [] },
        commitIndex: 9,
        progress: new Map(),
        quorum: { answering: voters },
      }),
      transferLeadership: (to: number) => {
        tried.push(to)
        return Promise.withResolvers<void>().promise
      },
    },
    links: { nodeOf: (id: number) => names[id - 1] },
    pool: { link: () => ({}), observe: () => () => undefined },
    membership: {
      member: (node: string) => ({ state: left.has(node) ? 'left' : 'alive' }),
      observe: (changed: () => void) => {
        listeners.add(changed)
        return () => listeners.delete(changed)
      },
    },
    managerRecords: () => names.map((id, at) => ({ id, role: 'manager', state: 'ready', raftId: at + 1 })),
    electionMs: 1_000,
  } as unknown as DepartureDeps
  const leave = async (node: string): Promise<void> => {
    left.add(node)
    for (const listener of [...listeners]) listener()
    await settled()
  }
  return { deps, tried, leave, listeners }
}

t.test('a leader neither waits for nor transfers to a manager that is also leaving', async (t) => {
  const all = leader()
  const done = handOver(all.deps)
  t.strictSame(all.tried, [2])
  await all.leave('b')
  t.strictSame(all.tried, [2, 3])
  await all.leave('c')
  await done
  t.equal(all.listeners.size, 0)
  const last = leader()
  await last.leave('b')
  await last.leave('c')
  await handOver(last.deps)
  t.strictSame(last.tried, [])
})

t.test('a stopping leader writes its stop to the log before it hands over, so that it is not elected again', async (t) => {
  for (const outcome of ['resolve', 'reject'] as const) {
    const { deps, tried } = leader()
    const write = Promise.withResolvers<void>()
    const vote = { hasResigned: true, isRecorded: false, hasVotedInStop: true, repeatStop: () => write.promise }
    void handOver({ ...deps, ownVote: () => vote })
    await settled()
    t.strictSame(tried, [])
    write[outcome]()
    await settled()
    t.strictSame(tried, [2], outcome)
  }
})

/** Stops a manager that is a standby beside three voters. `writes` collects its requests to record the stop again. */
function stoppingStandby({ hasVotedInStop }: { hasVotedInStop: boolean }) {
  const clock = new ManualClock()
  const voters = [2, 3, 4]
  const writes: PromiseWithResolvers<void>[] = []
  const repeatStop = () => writes[writes.push(Promise.withResolvers()) - 1]?.promise
  const stop = { hasEnded: false }
  void giveUpVote({
    ...leader().deps,
    clock,
    raft: { status: () => ({ id: 1, role: 'follower', term: 1, conf: { voters, votersOutgoing: [] } }) },
    facts: () => ({ voters }),
    ownVote: () => ({ isRecorded: true, hasVotedInStop, repeatStop }),
  } as unknown as DepartureDeps).then(() => (stop.hasEnded = true))
  const pass = async (durationMs: number): Promise<void> => {
    await settled()
    clock.advance(durationMs)
    await settled()
  }
  return { writes, stop, pass }
}

t.test('a manager that has lost its vote stays until a later write has told the voters of that', async (t) => {
  const { writes, stop, pass } = stoppingStandby({ hasVotedInStop: true })
  await pass(100)
  writes[0]?.reject(new Error('the leader has crashed'))
  await pass(100)
  t.strictSame([writes.length, stop.hasEnded], [2, false], 'the next election may need its vote')
  writes[1]?.resolve()
  await pass(0)
  t.ok(stop.hasEnded)
})

t.test('that wait is limited, and a manager that had no vote does not wait', async (t) => {
  const demoted = stoppingStandby({ hasVotedInStop: true })
  await demoted.pass(0)
  demoted.writes[0]?.reject(new Error('no leader is known'))
  await demoted.pass(60_000)
  const standby = stoppingStandby({ hasVotedInStop: false })
  await standby.pass(0)
  t.strictSame([demoted.stop.hasEnded, standby.stop.hasEnded, standby.writes.length], [true, true, 0])
})

t.test("a sole voter that stops completes another manager's demotion, and then promotes its standby", async (t) => {
  const steps: string[] = []
  const clock = new ManualClock()
  const conf = { voters: [1], learners: [3], votersOutgoing: [], learnersNext: [] }
  const own = { id: 'a', raftId: 1, state: 'ready' }
  const standby = { id: 'c', raftId: 3, state: 'ready' }
  let records: readonly object[] = [own, { id: 'b', raftId: 2, state: 'down', becoming: 'worker' }, standby]
  const done = giveUpVote({
    ...leader().deps,
    clock,
    raft: {
      status: () => ({ id: 1, role: 'leader', term: 1, conf, progress: new Map(), quorum: { answering: [1] } }),
      changeConf: async () => steps.push('promotion'),
    },
    store: {
      async submit([{ op }]: [{ op: string }]) {
        steps.push(op)
        records = [own, standby]
      },
    },
    votes: { check: () => ({ step: { type: 'change', change: { type: 'v', nodeId: 3 } } }) },
    managerRecords: () => records,
    facts: () => ({ cluster: { level: levelFor('movingVotes') }, records, voters: [1], own: { node: 'a', managers: 'auto' } }),
    ownVote: () => ({ isRecorded: true }),
  } as unknown as DepartureDeps)
  for (const durationMs of [100, 60_000]) {
    await settled()
    clock.advance(durationMs)
  }
  await done
  t.strictSame(steps, ['node.become', 'promotion'])
})

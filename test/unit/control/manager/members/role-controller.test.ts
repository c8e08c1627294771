/**
 * Tests the leader's controller that changes Raft's membership to match the managers in the store. A change is written as its
 * type and a Raft id: `r3` removes member 3.
 */
import t from 'tap'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { roleController } from '../../../../../lib/control/manager/members/role-controller.js'
import type { ChangeListener } from '../../../../../lib/protocol/store/store.js'
import type { RecordChange } from '../../../../../lib/protocol/store/watch/changes.js'
import type { ConfChange, ConfState } from '../../../../../lib/raft/core/index.js'
import { changeConf } from '../../../../../lib/raft/core/membership.js'
import type { WaitOptions } from '../../../../../lib/raft/runner/index.js'
import { fakeClock } from '../../../../support/cli/fake-deps.js'

/** A fake Raft configuration and manager records, shared by successive leaders. */
class SharedCluster {
  conf: ConfState
  /** The Raft ids of the managers that have a record. */
  readonly wanted: number[]
  /** The outcome of the next change: it commits, or the leader dies before or after the commit. */
  outcome: 'done' | 'lost before' | 'lost after' = 'done'
  readonly changed: string[] = []

  constructor(voters: readonly number[], wanted: number[]) {
    this.conf = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
    this.wanted = wanted
  }

  /** The controller of a leader with this raft id; `settled` resolves when it has nothing to do, or has failed at something. */
  lead(self: number, onChange: (change: ConfChange, o?: WaitOptions) => Promise<ConfState> = (change) => this.#change(change)) {
    const clock = fakeClock()
    let change = (): void => undefined
    const settled = Promise.withResolvers<void>()
    const nodes = () => this.wanted.map((raftId) => ({ id: `n${raftId}`, role: 'manager', raftId }))
    const progress = () => new Map(this.conf.voters.map((id) => [id, { match: 10, recentActive: true }]))
    const deps = {
      clock,
      store: {
        view: () => ({}),
        onChange: (listener: ChangeListener) => {
          change = () => listener([{ kind: 'node' } as RecordChange], 1)
          return () => undefined
        },
      },
      raft: {
        status: () => ({
          id: self,
          conf: this.conf,
          commitIndex: 10,
          progress: progress(),
          quorum: { answering: this.conf.voters },
        }),
        changeConf: onChange,
      },
      votes: { check: () => ({}) },
      managerRecords: nodes,
      logger: { debug: () => settled.resolve() },
    }
    return {
      controller: roleController(deps as unknown as Parameters<typeof roleController>[0]),
      settled: settled.promise,
      change: () => change(),
    }
  }

  async #change(change: ConfChange): Promise<ConfState> {
    const { outcome } = this
    if (outcome !== 'lost before') {
      this.conf = changeConf(this.conf, change)
      this.changed.push(change.changes.map(({ type, nodeId }) => `${type}${nodeId}`).join(' '))
    }
    if (outcome === 'done') return this.conf
    throw new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'this peer lost its leadership', { requestId: '' })
  }
}

for (const outcome of ['lost before', 'lost after'] as const) {
  t.test(
    `a manager's record is gone and the leader dies, its change of raft ${outcome}: the next leader finishes, once`,
    async (t) => {
      const shared = new SharedCluster([1, 2, 3], [1, 2])
      shared.outcome = outcome
      const first = shared.lead(1)
      first.controller.start()
      await first.settled
      await first.controller.stop()
      shared.outcome = 'done'
      const second = shared.lead(2)
      second.controller.start()
      await second.controller.stop()
      t.same(shared.conf.voters, [1, 2])
      t.same(shared.changed, ['r3'])
    },
  )
}

t.test('a slow removal is proposed once and recorded as soon as it commits', async (t) => {
  const clock = fakeClock()
  const committed = Promise.withResolvers<void>()
  const released = Promise.withResolvers<void>()
  const requests: string[] = []
  let conf: ConfState = { voters: [1, 2], votersOutgoing: [], learners: [3], learnersNext: [], autoLeave: false }
  const nodes = () =>
    [1, 2, 3].map((raftId) => ({ id: `n${raftId}`, role: 'manager', raftId, becoming: raftId === 3 ? 'worker' : undefined }))
  const deps = {
    clock,
    store: {
      view: () => ({}),
      onChange: () => () => undefined,
      submit: async () => released.resolve(),
    },
    raft: {
      status: () => ({ id: 1, conf, commitIndex: 10, progress: new Map(), quorum: { answering: [1, 2, 3] } }),
      changeConf: async (change: ConfChange, { deadlineMs = 5_000, signal }: WaitOptions = {}) => {
        requests.push(change.changes.map(({ type, nodeId }) => `${type}${nodeId}`).join(' '))
        const unknown = new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'the caller no longer waits', { requestId: '' })
        const late = Promise.withResolvers<void>()
        if (deadlineMs < Number.POSITIVE_INFINITY) clock.after(deadlineMs, () => late.reject(unknown))
        signal?.addEventListener('abort', () => late.reject(unknown))
        await Promise.race([committed.promise, late.promise])
        conf = changeConf(conf, change)
        return conf
      },
    },
    votes: { check: () => ({}) },
    managerRecords: nodes,
    logger: { debug: () => undefined },
  } as unknown as Parameters<typeof roleController>[0]
  const controller = roleController(deps)
  controller.start()
  for (let second = 0; second < 60; second++) {
    clock.advance(1_000)
    await new Promise((resolve) => setImmediate(resolve))
  }
  t.same(requests, ['r3'])
  committed.resolve()
  await new Promise((resolve) => setImmediate(resolve))
  clock.advance(0)
  await released.promise
  await controller.stop()
})

t.test('stopping the controller ends its wait for a pending removal', async (t) => {
  const shared = new SharedCluster([1, 2, 3], [1, 2])
  const waits = Promise.withResolvers<AbortSignal | undefined>()
  const { controller } = shared.lead(1, (_change, { signal } = {}) => {
    waits.resolve(signal)
    return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(new Error('stopped'))))
  })
  controller.start()
  const signal = await waits.promise
  t.equal(signal?.aborted, false)
  await controller.stop()
  t.equal(signal?.aborted, true)
})

t.test('a change that arrives during an idle step triggers another step', async (t) => {
  const shared = new SharedCluster([1, 2], [1, 2])
  const { controller, change } = shared.lead(1)
  controller.start()
  // In this turn the step has finished, but its promise has not resolved yet.
  shared.wanted.pop()
  change()
  await new Promise((resolve) => setImmediate(resolve))
  t.same(shared.conf.voters, [1])
  await controller.stop()
})

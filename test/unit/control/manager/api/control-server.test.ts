/**
 * Tests how the control server of a follower forwards calls to the leader, and what calls and watches report when the leader
 * changes or the quorum is lost. A "mark" is a watch event that carries only the store's version.
 */
import t from 'tap'
import { type ErrorCode, type ErrorDetail, SkeinError } from '../../../../../lib/base/errors.js'
import { ControlServer } from '../../../../../lib/control/manager/api/control-server.js'
import type { ControlDeps } from '../../../../../lib/control/manager/api/deps.js'
import type { FeatureHandlers } from '../../../../../lib/control/manager/api/handler-table.js'
import { kvHandlers } from '../../../../../lib/features/kv/handlers.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import type { CallHead } from '../../../../../lib/protocol/contract/call.js'
import { markEveryMs, type StoreWatchOptions, Watchers } from '../../../../../lib/protocol/store/watch/watch.js'

const leaderWaitMs = 500
const head: CallHead = { requestId: 'r-1', deadlineMs: 2_000 }
const put = { key: 'k', value: Buffer.from('v') }
const get = { key: 'k', stale: false }

const fail =
  <Code extends ErrorCode>(code: Code, detail: ErrorDetail[Code]) =>
  (): never => {
    throw new SkeinError(code, `made for this test: ${code}`, detail)
  }
const lost = fail('ERR_SKEIN_LINK_LOST', { node: 'm2' })
const noQuorum = fail('ERR_SKEIN_NO_QUORUM', { voters: 3, reachable: 1 })

/**
 * A follower with a stale local value and a scripted leader. Every wait completes at once and advances the clock.
 * @param responses The result of each forwarded attempt. The last one repeats.
 * @param deadlinesMs Collects the timeout of each attempt.
 * @param stopsAfter The number of attempts after which the follower stops.
 */
function follower(
  responses: readonly ((spend: (durationMs: number) => void) => unknown)[],
  leads: 'm2' | 'nobody' = 'm2',
  deadlinesMs: number[] = [],
  stopsAfter = Number.POSITIVE_INFINITY,
) {
  let nowMs = 0
  let requests = 0
  const deps = {
    clock: { now: () => nowMs, every: () => () => undefined },
    leaderWaitMs,
    store: { view: () => ({ key: () => ({ value: Buffer.from('old'), version: 3 }) }) },
    raft: { readUnlessBehind: async () => false },
    status: () => ({ node: 'm1', quorum: { voters: 3, reachable: 1 } }),
    node: 'm1',
    quorum: () => ({ voters: 3, reachable: 1 }),
    leading: () => false,
    isStopped: () => requests >= stopsAfter,
    leaderNode: () => (leads === 'nobody' ? undefined : leads),
    async leaderChange(waitMs: number) {
      nowMs += waitMs
    },
    forward: async (_to: string, _method: string, _params: unknown, { deadlineMs }: CallHead) => {
      deadlinesMs.push(deadlineMs)
      return responses[Math.min(requests++, responses.length - 1)]?.((durationMs) => {
        nowMs += durationMs
      })
    },
  }
  return serverOf(deps)
}

t.test('a follower waits for a slow leader until the caller’s deadline', async (t) => {
  const input: number[] = []
  const server = follower([() => ({ version: 1 })], 'm2', input)
  await server.call('kv.put', put, { ...head, deadlineMs: 30_000 })
  t.same(input, [30_000])
})

t.test('a long call whose leader steps down goes on with the next leader', async (t) => {
  const notLeader = fail('ERR_SKEIN_NOT_LEADER', { leader: undefined })
  const late = (spend: (durationMs: number) => void): never => {
    spend(2 * leaderWaitMs)
    return notLeader()
  }
  t.equal(await follower([late, notLeader, () => 7]).call('kv.put', put, head), 7)
  await t.rejects(follower([late]).call('kv.put', put, head), { code: 'ERR_SKEIN_NO_QUORUM' }, 'the deadline still holds')
})

t.test('a manager that stops during a write does not claim that the write failed', async (t) => {
  await t.rejects(follower([lost], 'm2', [], 1).call('kv.put', put, head), { code: 'ERR_SKEIN_LINK_LOST', message: /may have/ })
  await t.rejects(follower([lost], 'm2', [], 1).call('kv.get', get, head), { code: 'ERR_SKEIN_STOPPED' })
  await t.rejects(follower([lost], 'm2', [], 0).call('kv.put', put, head), { code: 'ERR_SKEIN_STOPPED' })
})

t.test('a key read without quorum is refused unless the caller accepts stale data', async (t) => {
  await t.rejects(follower([], 'nobody').call('kv.get', get, head), { code: 'ERR_SKEIN_NO_QUORUM' })
  await t.rejects(follower([noQuorum]).call('kv.get', get, head), { code: 'ERR_SKEIN_NO_QUORUM' })
  t.match(await follower([], 'nobody').call('kv.get', { ...get, stale: true }, head), { version: 3 })
})

t.test('an unanswered read never reports an unknown outcome', async (t) => {
  await t.rejects(follower([lost]).call('kv.get', get, head), { code: 'ERR_SKEIN_NO_QUORUM' })
})

t.test('the outcome of a write stays unknown when a retry is refused', async (t) => {
  const outcomeUnknown = { code: 'ERR_SKEIN_OUTCOME_UNKNOWN', detail: { requestId: 'r-1' } }
  await t.rejects(follower([lost, noQuorum]).call('kv.put', put, head), outcomeUnknown)
  await t.rejects(
    follower([lost, fail('ERR_SKEIN_BUSY', { limit: 'maxPendingProposals' })]).call('kv.put', put, head),
    outcomeUnknown,
  )
  await t.rejects(follower([lost, fail('ERR_SKEIN_NOT_LEADER', { leader: undefined })]).call('kv.put', put, head), outcomeUnknown)
})

t.test('a write whose attempts were all refused reports a definite failure', async (t) => {
  await t.rejects(follower([noQuorum]).call('kv.put', put, head), { code: 'ERR_SKEIN_NO_QUORUM' })
  await t.rejects(follower([], 'nobody').call('kv.put', put, head), { code: 'ERR_SKEIN_NO_QUORUM' })
})

t.test('a committed outcome settles every attempt of a write', async (t) => {
  const conflict = fail('ERR_SKEIN_VERSION_CONFLICT', { expected: 1, current: 2 })
  await t.rejects(follower([lost, conflict]).call('kv.put', put, head), { code: 'ERR_SKEIN_VERSION_CONFLICT' })
  t.equal(await follower([lost, () => 7]).call('kv.put', put, head), 7)
})

t.test('a write to an unresponsive leader is retried on the next leader with the same request id', async (t) => {
  const clock = new ManualClock()
  let leader: string | undefined = 'm2'
  const requests: string[] = []
  const deps = {
    clock,
    leaderWaitMs: 60_000,
    status: () => ({ node: 'm1', quorum: { voters: 3, reachable: 2 } }),
    node: 'm1',
    quorum: () => ({ voters: 3, reachable: 2 }),
    leading: () => false,
    isStopped: () => false,
    leaderNode: () => leader,
    leaderChange: async () => undefined,
    forward: (node: string, _method: string, _params: unknown, { requestId, signal }: CallHead) => {
      requests.push(`${node} ${requestId}`)
      if (node === 'm3') return Promise.resolve(7)
      return new Promise((_resolve, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
    },
  }
  const server = serverOf(deps)
  const response = server.call('kv.put', put, { ...head, deadlineMs: 60_000 })
  for (leader of [undefined, 'm2']) server.forwarder.leaderMayHaveChanged()
  clock.advance(1_000)
  await new Promise(setImmediate)
  t.same(requests, ['m2 r-1'], 'the call waits while the leader is unchanged')
  for (leader of [undefined, 'm3']) server.forwarder.leaderMayHaveChanged()
  t.equal(await response, 7, 'no time has passed')
  t.same(requests, ['m2 r-1', 'm3 r-1'])
  t.equal(clock.pending, 0)
})

t.test('a leaderless manager that reaches a majority does not report missing managers', async (t) => {
  const rejection = (reachable: number): Promise<unknown> => {
    const deps = {
      clock: new ManualClock(),
      leaderWaitMs: 0,
      status: () => ({ node: 'm1', quorum: { voters: 3, reachable } }),
      node: 'm1',
      quorum: () => ({ voters: 3, reachable }),
      leading: () => false,
      isStopped: () => false,
      leaderNode: () => undefined,
    }
    return serverOf(deps).call('kv.put', put, head)
  }
  await t.rejects(rejection(1), {
    code: 'ERR_SKEIN_NO_QUORUM',
    message: /1 of 3 managers reachable, 2 needed. Bring managers back/,
  })
  await t.rejects(rejection(2), {
    code: 'ERR_SKEIN_NO_QUORUM',
    message: /knows no leader, though 2 of 3 managers seem reachable/,
  })
})

t.test('a remote client’s watch fails once there has been no leader for leaderWaitMs, and not sooner', async (t) => {
  const clock = new ManualClock()
  let leader: string | undefined = 'm2'
  const watchers = new Watchers(clock, 5)
  const deps = {
    clock,
    leaderWaitMs,
    leading: () => false,
    load: () => undefined,
    leaderNode: () => leader,
    store: { watch: (o: StoreWatchOptions) => watchers.watch(o) },
  }
  const server = serverOf(deps)
  const stop = new AbortController()
  const watch = server.streamWhileLed('watch', {}, stop.signal)[Symbol.asyncIterator]()
  t.match(await watch.next(), { value: { type: 'mark', version: 5 } })
  let ended: unknown
  const next = watch.next().catch((error: unknown) => {
    ended = error
  })
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await pass(3 * leaderWaitMs)
  leader = undefined
  await pass(leaderWaitMs / 2)
  leader = 'm3'
  await pass(leaderWaitMs)
  leader = undefined
  await pass(leaderWaitMs / 2)
  t.equal(ended, undefined)
  await pass(leaderWaitMs)
  await next
  t.match(ended, { code: 'ERR_SKEIN_UNREACHABLE' })
  t.equal(clock.pending, 0)
})

t.test('a local watch stays open without a leader but sends no marks', async (t) => {
  const clock = new ManualClock()
  let leader: string | undefined
  const watchers = new Watchers(clock, 5)
  const deps = {
    clock,
    leaderWaitMs,
    leading: () => false,
    load: () => undefined,
    leaderNode: () => leader,
    store: { watch: (o: StoreWatchOptions) => watchers.watch(o) },
  }
  const stop = new AbortController()
  const watch = serverOf(deps).stream('watch', {}, stop.signal)[Symbol.asyncIterator]()
  t.match(await watch.next(), { value: { type: 'mark' } }, 'the first mark gives the starting version')
  let marks = 0
  const next = watch.next().then(() => marks++)
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await pass(markEveryMs)
  await pass(markEveryMs)
  t.equal(marks, 0)
  leader = 'm2'
  await pass(markEveryMs)
  await next
  t.equal(marks, 1)
  stop.abort()
  t.match(await watch.next(), { done: true })
  t.equal(clock.pending, 0)
})

function serverOf(fake: object): ControlServer {
  const deps = fake as ControlDeps
  return new ControlServer(deps, kvHandlers(deps.store) as FeatureHandlers)
}

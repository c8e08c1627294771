/**
 * Tests a manager's RPC handlers for sessions. A session is a worker's registration with the leader, and carries its heartbeats
 * (`session.beat`), task reports and assignments. A follower forwards these calls to the leader, and batches the heartbeats.
 */
import t from 'tap'
import { type ErrorCode, SkeinError } from '../../../../lib/base/errors.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { levelFor } from '../../../../lib/model/capabilities.js'
import { ownSoftware } from '../../../../lib/model/level.js'
import { descriptionAtLevel } from '../../../../lib/model/nodes/check-node.js'
import type { DriverStatus, NodeDescription } from '../../../../lib/model/nodes/node.js'
import type { CallOptions, RpcContext, RpcHandler } from '../../../../lib/overlay/transport/index.js'
import { installSessionHandlers } from '../../../../lib/peer/session/session-handlers.js'
import { piecesOf } from '../../../../lib/protocol/contract/peers/assignment-pieces.js'
import type { Assignments, SessionApi } from '../../../../lib/protocol/contract/peers/session.js'

const hello = {
  address: 'w:1',
  reports: [],
  description: { hostname: 'h', os: 'linux', arch: 'x64', pid: 1, resources: { cpuNanos: 1, memoryBytes: 1 }, drivers: [] },
}
const assignments: Assignments = { type: 'complete', appliesTo: 0, resultsIn: 1, set: [], remove: [] }
const notLeader = new SkeinError('ERR_SKEIN_NOT_LEADER', 'not I', { leader: undefined })

/** Two managers that agree on `leader`, with a record of the calls to its dispatcher. */
function managers() {
  const requests: string[] = []
  // Calls sent on the priority channel.
  const ahead: string[] = []
  const descriptions: NodeDescription[] = []
  const agesMs: (number | undefined)[] = []
  const clock = new ManualClock()
  const ended = Promise.withResolvers<unknown>()
  const deps = {
    leader: 'ma' as string | undefined,
    // Overrides which node a manager considers the leader.
    thinks: new Map<string, string>(),
    fails: undefined as ErrorCode | undefined,
  }
  const api: SessionApi = {
    open: async (node, { address, description }) => {
      descriptions.push(description)
      requests.push(`open ${node} ${address}`)
      return { session: 's1', heartbeatMs: 1_000, managers: [] }
    },
    beat: async (node, session, agoMs) => {
      requests.push(`beat ${node} ${session}`)
      agesMs.push(agoMs)
      if (session === 'over') throw new SkeinError('ERR_SKEIN_SESSION_INVALID', 'over', { node })
      return { heartbeatMs: 900, ledAgoMs: 70 }
    },
    async *assignments(node, session) {
      requests.push(`assignments ${node} ${session}`)
      yield assignments
      throw notLeader
    },
    report: async (node, _session, reports) => {
      requests.push(`report ${node} ${reports.length}`)
      return { forget: ['x'] }
    },
    leave: async (node) => void requests.push(`leave ${node}`),
  }
  const handlers = new Map<string, Map<string, RpcHandler>>()
  const handlerOf = (to: string, method: string): RpcHandler => {
    const handler = handlers.get(to)?.get(method)
    if (handler === undefined) throw new Error(`${to} does not answer ${method}`)
    return handler
  }
  const context = (node: string, role: 'worker' | 'manager'): RpcContext =>
    ({ identity: { node, role, cluster: 'c', key: 'k' }, signal: new AbortController().signal }) as RpcContext
  for (const self of ['ma', 'mb']) {
    const own = new Map<string, RpcHandler>()
    handlers.set(self, own)
    const manager = {
      node: self,
      get leading() {
        return deps.leader === self
      },
      isStopped: () => false,
      leaderNode: () => deps.thinks.get(self) ?? deps.leader,
      servingWithin: async () => undefined,
      sessions: () => {
        if (deps.leader === self) return api
        throw notLeader
      },
    }
    const request = (to: string, method: string, params: unknown): ReturnType<RpcHandler> => {
      if (deps.fails !== undefined) throw new SkeinError(deps.fails as 'ERR_SKEIN_BUSY', 'on the way', { limit: 'x' })
      return handlerOf(to, method)(params, context(self, 'manager'))
    }
    installSessionHandlers(own, {
      clock,
      manager: () => manager as never,
      pool: () =>
        ({
          ended: ended.promise,
          call: async (to: string, method: string, params: unknown, { channel }: CallOptions = {}) => {
            if (channel === 'session') ahead.push(method)
            return await (request(to, method, params) as Promise<unknown>)
          },
          stream: (to: string, method: string, params: unknown) => request(to, method, params) as AsyncIterable<unknown>,
        }) as never,
    })
  }
  const send = (to: string, method: string, params: unknown, worker = 'worker000001'): ReturnType<RpcHandler> =>
    handlerOf(to, method)(params, context(worker, 'worker'))
  return {
    deps,
    requests,
    descriptions,
    /** Calls sent on the priority channel. */
    ahead,
    send,
    /** Sends a call, advances the clock past the batching delay of forwarded heartbeats, and returns the response. */
    tell: async (to: string, method: string, params: unknown) => {
      const response = send(to, method, params) as Promise<unknown>
      response.catch(() => undefined) // it is awaited a moment later
      clock.advance(100)
      return await response
    },
    /** The age of each heartbeat, as reported to the leader's dispatcher. */
    agesMs,
    clock,
    /** Stops the link pool. */
    end: () => ended.resolve(undefined),
  }
}

t.test('a follower forwards a session under the link’s authenticated id, and names the leader', async (t) => {
  const { requests, ahead, send, tell } = managers()
  t.match(await tell('mb', 'session.open', hello), { session: 's1', leader: 'ma' })
  await t.rejects(tell('mb', 'session.beat', { session: 's1', node: 'another00001' }), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  t.same(await tell('mb', 'session.beat', { session: 's1' }), { heartbeatMs: 900, ledAgoMs: 70 })
  t.same(await tell('mb', 'session.report', { session: 's1', reports: [{ id: 'a.1.1', state: 'running', message: '' }] }), {
    forget: ['x'],
  })
  t.equal(await tell('mb', 'session.leave', { session: 's1' }), null)
  const stream = (send('mb', 'session.assignments', { session: 's1' }) as AsyncIterable<unknown>)[Symbol.asyncIterator]()
  t.same((await stream.next()).value, [...piecesOf(assignments)][0])
  await t.rejects(stream.next(), { code: 'ERR_SKEIN_NOT_LEADER' })
  t.same(requests, [
    'open worker000001 w:1',
    'beat worker000001 s1',
    'report worker000001 1',
    'leave worker000001',
    'assignments worker000001 s1',
  ])
  t.same(ahead, ['relay.beats'], 'no large report of another worker keeps a heartbeat waiting')
})

t.test('the leader answers directly, without naming a leader', async (t) => {
  const { tell } = managers()
  t.notOk(Object.hasOwn((await tell('ma', 'session.open', hello)) as object, 'leader'))
})

t.test('two managers that take each other for the leader refuse instead of looping', async (t) => {
  const { deps, requests, tell } = managers()
  deps.leader = undefined
  deps.thinks.set('ma', 'mb').set('mb', 'ma')
  await t.rejects(tell('ma', 'session.beat', { session: 's1' }), { code: 'ERR_SKEIN_NOT_LEADER' })
  t.same(requests, [])
})

t.test('an unreachable leader is reported as gone, and other errors pass unchanged', async (t) => {
  const { deps, send, tell } = managers()
  for (const code of ['ERR_SKEIN_LINK_LOST', 'ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_TIMEOUT', 'ERR_SKEIN_STOPPED'] as const) {
    deps.fails = code
    await t.rejects(tell('mb', 'session.beat', { session: 's1' }), { code: 'ERR_SKEIN_NOT_LEADER' }, code)
  }
  deps.fails = 'ERR_SKEIN_BUSY'
  await t.rejects(tell('mb', 'session.open', hello), { code: 'ERR_SKEIN_BUSY' })
  deps.fails = undefined
  await t.rejects(tell('mb', 'session.open', { ...hello, address: 7 }), {
    code: 'ERR_SKEIN_BAD_MESSAGE',
    detail: { path: 'address' },
  })
  t.throws(() => send('ma', 'session.assignments', {}), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

t.test('heartbeats within 100 ms are forwarded in one batch, each with its own age and answer', async (t) => {
  const { requests, ahead, agesMs, clock, send } = managers()
  const beat = (worker: string, session = 's1'): Promise<unknown> => {
    const response = send('mb', 'session.beat', { session }, worker) as Promise<unknown>
    response.catch(() => undefined) // awaited below
    return response
  }
  const first = beat('worker000001')
  clock.advance(60)
  const second = beat('worker000002', 'over')
  const third = beat('worker000003')
  clock.advance(39)
  t.same(ahead, [], 'not yet')
  clock.advance(1)
  t.same(await first, { heartbeatMs: 900, ledAgoMs: 70 })
  await t.rejects(second, { code: 'ERR_SKEIN_SESSION_INVALID', detail: { node: 'worker000002' } })
  t.same(await third, { heartbeatMs: 900, ledAgoMs: 70 })
  t.same(ahead, ['relay.beats'], 'the leader received a single call')
  t.same(requests, ['beat worker000001 s1', 'beat worker000002 over', 'beat worker000003 s1'])
  t.same(agesMs, [100, 40, 40])
  const next = beat('worker000001')
  clock.advance(100)
  await next
  t.equal(ahead.length, 2)
})

t.test('a full batch of 1,000 heartbeats is sent at once', async (t) => {
  const { ahead, clock, send } = managers()
  const beats = Array.from(
    { length: 1_000 },
    (_, at) => send('mb', 'session.beat', { session: 's1' }, `worker${at}`) as Promise<unknown>,
  )
  await Promise.all(beats)
  t.same(ahead, ['relay.beats'])
  t.equal(clock.pending, 0)
})

t.test('when the link pool stops, a batched heartbeat is rejected and leaves no timer behind', async (t) => {
  const { deps, clock, send, end } = managers()
  const beat = send('mb', 'session.beat', { session: 's1' }) as Promise<unknown>
  deps.fails = 'ERR_SKEIN_STOPPED'
  end()
  await t.rejects(beat, { code: 'ERR_SKEIN_NOT_LEADER' })
  t.equal(clock.pending, 0)
})

t.test('every field of a description reaches the leader, and is recorded from its feature level on', async (t) => {
  const docker: Required<Omit<DriverStatus, 'health'>> = {
    runtime: 'Docker',
    trouble: 'down',
    namesObstacle: 'no iptables',
    allowsPrivileged: true,
    warning: 'slow',
    setAside: [{ name: 'db.1', service: 'db', reason: 'missing' }],
  }
  const description: Required<NodeDescription> = {
    ...hello.description,
    drivers: ['docker'],
    driverStatus: { docker },
    driverAbilities: { docker: ['exec'] },
    generic: { gpu: 1 },
    software: ownSoftware,
  }
  const { descriptions, tell } = managers()
  for (const manager of ['ma', 'mb']) await tell(manager, 'session.open', { ...hello, description })
  t.strictSame(descriptions, [description, description])
  t.strictSame(descriptionAtLevel(description, ownSoftware.level), description)
  // No field is newer than the last release so far, so the test declares one.
  const genericAt = (level: number) => descriptionAtLevel(description, level, { generic: 'rollouts' }).generic
  t.strictSame([genericAt(levelFor('rollouts') - 1), genericAt(levelFor('rollouts'))], [undefined, { gpu: 1 }])
})

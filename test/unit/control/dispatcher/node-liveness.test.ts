/**
 * Tests `evaluateNodes`, with which the leader decides whether each node is ready, degraded (no new tasks) or down. Without other
 * evidence, a node is degraded after 3 s without a heartbeat (the grace period), and down after 30 s (the pause tolerance).
 *
 * "Accusers" are the members of the SWIM failure detector that report a node's state. "The brake" holds nodes in `degraded` for a
 * minute if a third of them stop responding together, because the leader itself may be partitioned. In a result, `held` lists the
 * nodes that would be down without the brake, and `wakeAtMs` is when to evaluate again.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  evaluateNodes,
  type LivenessSignals,
  type MemberLiveness,
  type NodeDecisions,
} from '../../../../lib/control/dispatcher/node-liveness.js'
import type { Node, NodeState } from '../../../../lib/model/nodes/node.js'
import { awaitedUntilMs } from '../../../../lib/model/tasks/outliving.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import type { Evidence } from '../../../../lib/overlay/transport/transport.js'

const settings = { heartbeatMs: 1_000, graceFactor: 3, pauseToleranceMs: 30_000 }

interface NodeInput {
  readonly state?: NodeState
  readonly message?: string
  /** `expected` means that the node has not registered with this leader. Default: `registered`. */
  readonly session?: LivenessSignals['session']
  /** When the node's last heartbeat arrived or, for an `expected` node, when the leader began to wait for it. Default: now. */
  readonly heardMs?: number
  /** `heardMs`, moved forward by any time that the leader was stalled. Default: `heardMs`. */
  readonly silentFromMs?: number
  /** How the node's connection to the leader ended, at `endedMs`. */
  readonly ended?: Evidence
  readonly endedMs?: number
  /** Whether a dial was refused after the link ended. Default: true. */
  readonly isConfirmed?: boolean
  /**
   * What the SWIM failure detector reports: the node's `state` since `sinceMs`, when its last packet arrived (`heardMs`), and
   * whether its host refused a connection (`isRefused`).
   */
  readonly member?: Partial<MemberLiveness>
}

/**
 * Evaluates nodes named n0000, n0001 and so on at `nowMs`. Missing heartbeats are ignored until `listenUntilMs`, as after a stall
 * of the leader.
 */
function evaluate(nowMs: number, input: readonly NodeInput[], listenUntilMs = 0): NodeDecisions {
  const ids = input.map((_each, at) => `n${String(at).padStart(4, '0')}`)
  return evaluateNodes({
    nodes: input.map(({ state = 'ready', message = '' }, at) => ({ id: ids[at] as string, state, message })),
    liveness: (node) => {
      const its = input[ids.indexOf(node)]
      if (its === undefined) return undefined
      const {
        session = 'registered',
        heardMs = nowMs,
        silentFromMs = heardMs,
        ended,
        endedMs = 0,
        isConfirmed = true,
        member,
      } = its
      return {
        session,
        heardMs,
        silentFromMs,
        ended: ended === undefined ? undefined : { evidence: ended, atMs: endedMs, isConfirmed },
        member: member && { state: 'alive', accusers: 0, isRefused: false, sinceMs: 0, heardMs: 0, ...member },
      }
    },
    settings,
    nowMs,
    listenUntilMs,
  })
}

/** The recorded status of a node that the brake holds. */
const heldMessage = evaluate(4_000, [{ heardMs: 0 }, { heardMs: 0 }, {}]).changes[0]?.message ?? ''

/** The decision on one node in a cluster whose other nodes are healthy. */
function stateAt(nowMs: number, input: NodeInput, listenUntilMs = 0): string {
  const well = Array.from({ length: 9 }, (): NodeInput => ({}))
  const { changes } = evaluate(nowMs, [input, ...well], listenUntilMs)
  return changes[0]?.state ?? input.state ?? 'ready'
}

t.test('a stall of the leader does not count as contact from a node reported as failed', async (t) => {
  const failed = { state: 'failed', accusers: 2, sinceMs: 5_000, heardMs: 2_000 } as const
  t.equal(stateAt(14_000, { heardMs: 2_000, silentFromMs: 7_000, member: failed }), 'degraded')
  t.equal(stateAt(14_500, { heardMs: 2_000, silentFromMs: 7_000, member: failed }), 'down')
})

t.test('silence of 4 s degrades a worker and moves nothing; past 30 s it is down', async (t) => {
  t.equal(stateAt(2_999, { heardMs: 0 }), 'ready')
  t.equal(stateAt(3_000, { heardMs: 0 }), 'degraded')
  t.equal(stateAt(4_000, { heardMs: 0 }), 'degraded')
  t.equal(stateAt(29_999, { heardMs: 0 }), 'degraded')
  t.equal(stateAt(30_000, { heardMs: 0 }), 'down')
  t.equal(stateAt(4_100, { state: 'degraded', heardMs: 4_050 }), 'ready', 'and it is ready again when it is heard')
  t.equal(stateAt(4_000, { state: 'down', session: 'expected', heardMs: 0 }), 'down', 'a down node stays down until it registers')
})

t.test('a broken link and a refused dial mark a node down within a second, unless it has made contact since', async (t) => {
  for (const ended of ['reset', 'refused', 'closed'] as const) {
    t.equal(stateAt(999, { heardMs: -500, ended, endedMs: 0 }), 'ready')
    t.equal(stateAt(1_000, { heardMs: -500, ended, endedMs: 0 }), 'down', ended)
    t.equal(stateAt(1_000, { heardMs: 10, ended, endedMs: 0 }), 'ready')
    t.equal(stateAt(2_999, { heardMs: 0, ended, endedMs: 0, isConfirmed: false }), 'ready', 'a broken link alone proves nothing')
    t.equal(stateAt(1_000, { heardMs: -500, ended, endedMs: 0, member: { heardMs: 600 } }), 'ready')
    t.equal(
      stateAt(1_000, { heardMs: -500, ended, endedMs: 0, member: { heardMs: -200 } }),
      'down',
      'contact before the link ended does not count',
    )
  }
  for (const ended of ['silent', 'local'] as const) t.equal(stateAt(2_000, { heardMs: 0, ended, endedMs: 500 }), 'ready', ended)
})

t.test('two accusers mark a node down after 7.5 s of silence; one accuser does not, even with a broken link', async (t) => {
  const failed = { state: 'failed', accusers: 2, sinceMs: 5_000, heardMs: 2_000 } as const
  t.equal(stateAt(9_499, { heardMs: 2_000, member: failed }), 'degraded')
  t.equal(stateAt(9_500, { heardMs: 2_000, member: failed }), 'down')
  t.equal(stateAt(9_500, { heardMs: 1_000, member: failed }), 'down')
  t.equal(stateAt(9_499, { heardMs: 1_000, member: failed }), 'degraded', 'a membership packet counts like a heartbeat')
  const late = { ...failed, sinceMs: 12_000 }
  t.equal(stateAt(12_199, { heardMs: 2_000, member: late }), 'degraded')
  t.equal(
    stateAt(12_200, { heardMs: 2_000, member: late }),
    'down',
    'in a large cluster the failure report arrives after a longer silence',
  )
  t.equal(stateAt(9_500, { heardMs: 2_000, member: { ...failed, accusers: 1 } }), 'degraded')
  t.equal(
    stateAt(9_500, { heardMs: 2_000, member: { ...failed, accusers: 1 }, ended: 'reset', endedMs: 4_000, isConfirmed: false }),
    'degraded',
  )
  t.equal(stateAt(8_000, { heardMs: 5_500, member: failed }), 'ready', 'the node made contact after the failure report')
})

t.test(
  'a node that refused connections from two members is down at once, unless its link can still deliver a heartbeat',
  async (t) => {
    const refused = { state: 'failed', accusers: 2, isRefused: true, sinceMs: 5_000, heardMs: 2_000 } as const
    t.equal(stateAt(5_000, { heardMs: 2_000, member: refused }), 'down')
    t.equal(stateAt(5_000, { heardMs: 4_800, member: refused, ended: 'reset', endedMs: 4_990 }), 'down', 'its link broke off too')
    t.equal(
      stateAt(5_900, { heardMs: 4_800, member: refused }),
      'degraded',
      'the node may be behind NAT, so its next heartbeat is awaited',
    )
    t.equal(stateAt(5_900, { heardMs: 5_800, member: refused }), 'ready', 'that heartbeat makes it ready')
    t.equal(stateAt(6_300, { heardMs: 4_800, member: refused }), 'down')
  },
)

t.test('a paused process is degraded at once, and its tasks are not moved before the tolerance', async (t) => {
  const member = { state: 'degraded', accusers: 3, sinceMs: 1_500, heardMs: 900 } as const
  t.equal(stateAt(1_500, { heardMs: 1_000, member }), 'degraded')
  t.equal(stateAt(26_000, { heardMs: 1_000, member }), 'degraded')
  t.equal(stateAt(31_000, { heardMs: 1_000, member }), 'down')
})

t.test('a live member without a session is degraded rather than down', async (t) => {
  const heard = (heardMs: number): NodeInput => ({ session: 'expected', heardMs: 0, member: { heardMs } })
  t.equal(stateAt(2_000, heard(1_900)), 'ready', 'a new leader waits for it')
  t.equal(stateAt(5_000, heard(4_900)), 'degraded')
  t.equal(stateAt(200_000, heard(199_900)), 'degraded')
  t.equal(stateAt(300_000, heard(299_900)), 'down', 'but not for ever')
})

t.test(
  'after a leader change a node that has not registered is unknown, not down, for as long as it may be paused',
  async (t) => {
    t.equal(stateAt(29_000, { state: 'unknown', session: 'expected', heardMs: 0 }), 'unknown')
    t.equal(stateAt(30_000, { state: 'unknown', session: 'expected', heardMs: 0 }), 'down')
  },
)

t.test('a node that left is down at once', async (t) => {
  const left = { state: 'left', sinceMs: 950, heardMs: 940 } as const
  t.equal(stateAt(1_000, { heardMs: 900, ended: 'closed', endedMs: 960, member: left }), 'down')
  t.equal(stateAt(1_000, { heardMs: 900, session: 'expected', member: left }), 'down', 'also one without a session')
  t.equal(
    stateAt(1_000, { heardMs: 980, member: { state: 'left', sinceMs: 950, heardMs: 940 } }),
    'ready',
    'unless it registered since',
  )
})

t.test('a node reported as failed or left stays up while it sends heartbeats', async (t) => {
  for (const state of ['failed', 'left'] as const) {
    const member = { state, accusers: 5, isRefused: true, sinceMs: 3_000, heardMs: 2_000 }
    t.not(stateAt(3_500, { heardMs: 2_900, member }), 'down', `${state}: its next beat is waited for`)
    t.equal(stateAt(4_100, { heardMs: 4_000, member }), 'ready', `${state}: it came`)
    t.equal(stateAt(4_500, { heardMs: 2_900, member }), 'down', `${state}: it did not come`)
  }
})

t.test('after a stall the leader waits for heartbeats before judging nodes', async (t) => {
  const silent: NodeInput = { heardMs: 0 }
  t.equal(stateAt(40_000, silent, 41_000), 'ready')
  t.equal(stateAt(40_000, { heardMs: 0, ended: 'reset', endedMs: 100 }, 41_000), 'ready')
  t.equal(evaluate(40_000, [silent], 41_000).wakeAtMs, 41_000)
  t.equal(stateAt(41_000, silent, 41_000), 'down')
})

t.test('when a third of the nodes stop responding together, none is marked down for a minute; then all are', async (t) => {
  const well = Array.from({ length: 6 }, (): NodeInput => ({}))
  const silent = [{ heardMs: 0 }, { heardMs: 300 }, { heardMs: 600 }]
  const { changes, held } = evaluate(31_000, [...silent, ...well])
  t.same(
    changes.map(({ state }) => state),
    ['degraded', 'degraded', 'degraded'],
  )
  t.equal(held.length, 3)
  t.match(changes[0]?.message, /cut off/)
  // The hold ends 60 s after the last node's grace period: 600 + 3,000 + 60,000 ms.
  t.same(
    evaluate(63_599, [...silent, ...well]).changes.map(({ state }) => state),
    ['degraded', 'degraded', 'degraded'],
  )
  t.same(
    evaluate(63_600, [...silent, ...well]).changes.map(({ state }) => state),
    ['down', 'down', 'down'],
  )
  const { changes: fewer } = evaluate(31_000, [...silent.slice(0, 2), ...well])
  t.same(
    fewer.map(({ state }) => state),
    ['down', 'down'],
    'two of eight nodes are too few to engage the brake',
  )
})

t.test('the brake counts unresponsive nodes that are not down yet, so it also holds the first to time out', async (t) => {
  const { changes } = evaluate(30_000, [{ heardMs: 0 }, { heardMs: 20_000 }, { heardMs: 26_000 }, {}, {}, {}])
  t.same(
    changes.map(({ state }) => state),
    ['degraded', 'degraded', 'degraded'],
  )
})

t.test('the brake holds nodes reported as unresponsive, but not nodes whose hosts refuse connections', async (t) => {
  const failed: NodeInput = { heardMs: 0, member: { state: 'failed', accusers: 3, sinceMs: 6_000, heardMs: 0 } }
  t.same(
    evaluate(8_000, [failed, failed, failed, {}, {}]).changes.map(({ state }) => state),
    ['degraded', 'degraded', 'degraded'],
  )
  const dead: NodeInput = { heardMs: 0, ended: 'reset', endedMs: 500 }
  t.same(
    evaluate(2_000, [dead, dead, dead, {}, {}]).changes.map(({ state }) => state),
    ['down', 'down', 'down'],
  )
})

t.test('held nodes stay held while others return, until the hold expires', async (t) => {
  const well = Array.from({ length: 4 }, (): NodeInput => ({}))
  const silent: NodeInput[] = [{ heardMs: 0 }, { heardMs: 300 }, { heardMs: 600 }]
  const { changes, held } = evaluate(4_000, [...silent, ...well])
  t.equal(held.length, 0, 'none would be down yet')
  t.same(new Set(changes.map(({ message }) => message)), new Set([heldMessage]), 'the hold is already recorded')
  const recorded = silent.map((its): NodeInput => ({ ...its, state: 'degraded', message: heldMessage }))
  const oneIsBack = (nowMs: number): NodeDecisions =>
    evaluate(nowMs, [...recorded.slice(0, 2), { ...recorded[2], heardMs: nowMs }, ...well])
  for (const nowMs of [31_000, 63_299])
    t.match(oneIsBack(nowMs), { changes: [{ node: 'n0002', state: 'ready' }], held: ['n0000', 'n0001'] })
  t.same(
    oneIsBack(63_300).changes.map(({ state }) => state),
    ['down', 'down', 'ready'],
  )
})

t.test('missing heartbeats count towards the brake even while membership reports the node alive', async (t) => {
  const presumedAlive: NodeInput = { heardMs: 0, member: { heardMs: 29_000 } }
  const well = Array.from({ length: 4 }, (): NodeInput => ({}))
  const together = evaluate(30_000, [{ heardMs: 0 }, presumedAlive, presumedAlive, ...well])
  t.same(together.held, ['n0000'])
  const waiting: NodeInput = { ...presumedAlive, session: 'expected' }
  t.match(evaluate(30_000, [{ heardMs: 0 }, waiting, waiting, ...well]).changes[0], { node: 'n0000', state: 'down' })
})

t.test('a single unresponsive worker in a small cluster does not engage the brake', async (t) => {
  t.same(
    evaluate(30_000, [{ heardMs: 0 }, {}]).changes.map(({ state }) => state),
    ['down'],
  )
})

t.test('the brake ignores nodes that are already down', async (t) => {
  const old = Array.from({ length: 5 }, (): NodeInput => ({ state: 'down', heardMs: -1_000_000 }))
  t.same(
    evaluate(30_000, [...old, { heardMs: 0 }, {}, {}]).changes.map(({ node, state }) => [node, state]),
    [['n0005', 'down']],
  )
})

t.test("containers are awaited for 5 s in all, also if a new leader's grace period came first", async (t) => {
  const task = { desired: 'running', observed: 'running' } as Task
  // Containers outlive their node's skein process, so the leader waits for it to return before replacing them. Returns when that
  // wait ends, for a node that was reported dead at `sinceMs` and marked down at `nowMs`. The leader's term began at 10 s.
  const awaitedMs = (sinceMs: number, nowMs: number) => {
    const member = { state: 'failed', accusers: 2, isRefused: true, sinceMs, heardMs: 8_000 } as const
    const [decision] = evaluate(nowMs, [{ state: 'unknown', session: 'expected', heardMs: 10_000, member }]).changes
    return awaitedUntilMs(task, { image: 'web', selfFenceAfterMs: undefined }, {
      ...decision,
      stateAtMs: nowMs,
    } as unknown as Node)
  }
  t.strictSame([awaitedMs(9_900, 13_000), awaitedMs(10_100, 10_100)], [15_000, 15_100])
})

t.test('a failure report from before the term counts once the node has had time to register', async (t) => {
  for (const state of ['left', 'failed'] as const) {
    const member = { state, accusers: 2, isRefused: true, sinceMs: 9_000, heardMs: 8_000 }
    const input: NodeInput = { state: 'unknown', session: 'expected', heardMs: 10_000, member }
    t.equal(stateAt(12_900, input), 'unknown')
    t.equal(stateAt(14_000, input), 'down', state)
  }
})

t.test('a crash confirmed during the election counts at once, unless the node has made contact since', async (t) => {
  const member = { state: 'failed', accusers: 2, isRefused: true, sinceMs: 9_900, heardMs: 9_000 } as const
  const input: NodeInput = { state: 'unknown', session: 'expected', heardMs: 10_000, member }
  t.equal(stateAt(10_020, input), 'down')
  t.equal(stateAt(10_020, { ...input, member: { ...member, heardMs: 9_950 } }), 'unknown')
  t.equal(stateAt(10_020, { ...input, member: { ...member, isRefused: false } }), 'unknown')
})

t.test(
  'for any evidence: verdicts are stable, no node is down within its grace period, and the wake time is right',
  async (t) => {
    const time = fc.integer({ min: 0, max: 100_000 })
    const member = fc.record({
      state: fc.constantFrom('alive', 'degraded', 'suspect', 'failed' as const),
      accusers: fc.integer({ min: 0, max: 5 }),
      isRefused: fc.boolean(),
      sinceMs: time,
      heardMs: time,
    })
    const input: fc.Arbitrary<NodeInput> = fc
      .record(
        {
          state: fc.constantFrom<NodeState>('ready', 'degraded', 'unknown', 'down'),
          message: fc.constantFrom('', heldMessage),
          session: fc.constantFrom('registered', 'expected' as const),
          heardMs: time,
          ended: fc.constantFrom<Evidence>('refused', 'reset', 'closed', 'silent', 'local'),
          endedMs: time,
          isConfirmed: fc.boolean(),
          member,
        },
        { requiredKeys: ['state', 'heardMs', 'session'] },
      )
      // The leader replaces the message when it marks a node as down.
      .map((its) => (its.state === 'down' ? { ...its, message: '' } : its))
    await fc.assert(
      fc.property(fc.array(input, { minLength: 1, maxLength: 12 }), (all) => {
        const nowMs = 100_000
        const first = evaluate(nowMs, all)
        const stateOf = new Map(first.changes.map(({ node, state }) => [node, state]))
        const messageByNode = new Map(first.changes.map(({ node, message }) => [node, message]))
        if (first.held.some((node) => stateOf.get(node) === 'down')) return false
        const after = all.map((its, at): NodeInput => {
          const id = `n${String(at).padStart(4, '0')}`
          return { ...its, state: stateOf.get(id) ?? its.state ?? 'ready', message: messageByNode.get(id) ?? its.message ?? '' }
        })
        // The caller discards the evidence about nodes that are down.
        const again = evaluate(
          nowMs,
          after.filter(({ state }) => state !== 'down'),
        )
        const quiet = again.changes.filter(({ state }) => state !== 'down')
        if (quiet.length > 0) return false
        for (const [at, its] of all.entries()) {
          const state = stateOf.get(`n${String(at).padStart(4, '0')}`)
          const heard = its.heardMs ?? nowMs
          if (state === 'down' && nowMs - heard < 3_000 && its.ended === undefined && its.member?.state !== 'failed') return false
        }
        if (first.wakeAtMs !== undefined && first.wakeAtMs <= nowMs) return false
        // Nothing changes between now and the wake.
        const before = evaluate((first.wakeAtMs ?? nowMs + 1_000_000) - 1, after)
        return before.changes.every(({ node }) => after[Number(node.slice(1))]?.state === 'down' || stateOf.has(node))
      }),
      { numRuns: 2_000 },
    )
    t.pass()
  },
)

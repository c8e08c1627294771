/**
 * Tests the leader's connectivity survey, in which nodes dial (try to connect to) each other, and the figure that depends on it:
 * how many Raft voters the cluster may lose without losing its quorum.
 *
 * In a node's round, it dials the managers and, if it is a worker, the leader dials it. `survey.book` holds the results:
 * `untried` lists the nodes without a result yet, and `undiallable` those that run but accept no connections.
 */
import { setImmediate as tick } from 'node:timers/promises'
import t from 'tap'
import { checkDiallable, checkOthersLinked } from '../../../../lib/control/manager/dials/guards.js'
import { DialSurvey, type SurveyDeps } from '../../../../lib/control/manager/dials/survey.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { failureTolerance, type NodePair } from '../../../../lib/model/nodes/dials.js'
import type { Node } from '../../../../lib/model/nodes/node.js'
import type { DialRequest } from '../../../../lib/protocol/contract/peers/dials.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'

const subsets = <T>(all: readonly T[]): T[][] =>
  Array.from({ length: 2 ** all.length }, (_, bits) => all.filter((_each, at) => bits & (1 << at)))

t.test('failureTolerance agrees with a brute-force search, in every network of up to five voters', async (t) => {
  for (const voters of ['ab', 'abc', 'abcd', 'abcde'].map((names) => names.split(''))) {
    const groups = subsets(voters)
    const pairs = groups.filter(({ length }) => length === 2) as unknown as NodePair[]
    // `cut` lists the pairs that cannot connect. A quorum is a majority without such a pair. The tolerance is one less than the
    // smallest set of voters whose loss breaks every quorum.
    const wrong = subsets(pairs).filter((cut) => {
      const quorums = groups.filter(
        (its) => 2 * its.length > voters.length && !cut.some((pair) => pair.every((id) => its.includes(id))),
      )
      const fatal = groups.filter((lost) => quorums.every((its) => its.some((id) => lost.includes(id))))
      return Math.max(-1, failureTolerance(voters.length, voters, cut)) !== Math.min(...fatal.map(({ length }) => length)) - 1
    })
    t.same(wrong, [])
  }
})

/**
 * The survey of the leader n0, with the voters n0 to n2. Add a node to a set to give it a fault: `closed` accepts no new
 * connections, `frozen` responds to nothing, and `unlinked` has no connection to the leader.
 * `reported` is what each node was last told about its own reachability.
 */
function surveyOf(size: number) {
  const clock = new ManualClock()
  const ids = Array.from({ length: size }, (_, at) => `n${at}`)
  const nodes = new Map(ids.map((id) => [id, { id, name: id, address: `${id}:1`, state: 'ready', version: 1 }]))
  const [closed, unlinked, frozen] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const reported = new Map<string, DialRequest['own']>()
  const counts = { dials: 0, calls: 0 }
  const requestDial = async ({ node, targets, own }: DialRequest) => {
    counts.calls++
    counts.dials += targets.length
    reported.set(node, own)
    return targets.map(({ id }) => (closed.has(id) || frozen.has(id) ? { fault: 'no answer' } : {}))
  }
  const survey = new DialSurvey({
    node: 'n0',
    clock,
    requestDial,
    pool: {
      link: (id: string) => (id === 'n0' || unlinked.has(id) ? undefined : {}),
      observe: () => () => undefined,
      call: async (id: string, method: string, request: DialRequest) =>
        method === 'agent.dial' ? requestDial(request) : !frozen.has(id),
    },
    store: {
      view: () => ({ nodes: () => nodes.values(), node: (id: string) => nodes.get(id) }),
      onChange: () => () => undefined,
    },
    leaderNode: () => 'n0',
    voters: () => ids.slice(0, 3),
    responsive: () => ids.slice(0, 3),
    load: () => undefined,
  } as unknown as SurveyDeps)
  survey.start()
  /** Advances the clock. Resolves with the highest number of dials in one second. */
  const pass = async (seconds: number): Promise<number> => {
    let most = 0
    for (let at = 0; at < seconds; at++) {
      const before = counts.dials
      clock.advance(1_000)
      await tick()
      most = Math.max(most, counts.dials - before)
    }
    return most
  }
  return { survey, closed, unlinked, frozen, reported, counts, pass }
}

t.test('1,000 nodes are tried within 100 s, and then cost the whole cluster about four dials a second', async (t) => {
  const { survey, counts, closed, pass } = surveyOf(1_000)
  t.equal(await pass(100), 46)
  t.same(survey.book.untried(), [])
  Object.assign(counts, { dials: 0, calls: 0 })
  closed.add('n999')
  t.ok((await pass(1_500)) <= 14)
  t.ok(counts.dials < 4_400 && counts.calls < 2_200, JSON.stringify(counts))
  t.same(survey.book.undiallable(), ['n999'])
})

t.test('a healthy worker dials the managers in every fourth round, and on request', async (t) => {
  const { survey, counts, closed, pass } = surveyOf(4)
  await pass(1)
  const rounds = []
  for (let round = 0; round < 5; round++) {
    counts.dials = 0
    await pass(30)
    rounds.push(counts.dials)
  }
  t.same(rounds, [7, 7, 7, 10, 7], 'six dials between the managers, one to the worker, and in the fourth round three from it')
  closed.add('n1')
  await survey.runRound('n3')
  t.equal(survey.book.failures('n3'), 1)
  closed.clear()
  await pass(3)
  t.equal(survey.book.failures('n3'), 0, 'a failed dial is repeated in the next turn')
})

t.test(
  'a node is told that its port is closed, even through another manager, and a frozen node does not count as closed',
  async (t) => {
    const { survey, closed, unlinked, frozen, reported, pass } = surveyOf(6)
    closed.add('n3').add('n4')
    unlinked.add('n4')
    frozen.add('n5')
    await pass(5)
    // `except` tells such a node which nodes cannot be dialled.
    t.same(reported.get('n4'), { isDiallable: false, except: ['n3', 'n4'] })
    t.same(survey.book.untried(), ['n5'])
    t.same([survey.isClosed('n3:1'), survey.isClosed('n5:1')], [true, false])
    closed.clear()
    await pass(11)
    t.same(reported.get('n4'), { isDiallable: true, except: [] })
  },
)

t.test('a refused role change blames the port only if the node does not lag', async (t) => {
  const { survey, closed, pass } = surveyOf(4)
  closed.add('n1').add('n2').add('n3')
  await pass(5)
  const node = (id: string) => ({ id, name: id, address: `${id}:1` }) as Node
  // The checks before a promotion and a demotion. Columns: the node's event loop lag, and the advice expected in the error.
  for (const [sustainedLagMs, message] of [
    [0, /open port 1 /],
    [400, /reduce the CPU load on .* and check again$/],
  ] as const) {
    const deps = { survey, load: () => ({ sustainedLagMs }) }
    await t.rejects(checkDiallable(deps, node('n3')), { message })
    await t.rejects(checkOthersLinked(deps, { node } as unknown as StoreView, node('n0')), { message })
  }
})

/**
 * Simulates one incident in an otherwise healthy Raft group of three or five nodes, in virtual time: a broken link, a paused
 * follower (`sleeper`) or the leader's death. With the first two, `simulateFailover` reports a violation if the leader or any
 * term changes within 20 election timeouts. After a death, a new leader must commit within 12 ticks.
 *
 * A "death report" tells a node that a peer has refused its connection, so that it can start an election without waiting for a
 * timeout. Control runs disable a safeguard, to prove that the checks can fail.
 */
import t from 'tap'
import { type FailoverOptions, type Incident, type SimCoreConfig, simulateFailover } from '../../../../lib/lab/sim/index.js'
import { RawNode } from '../../../../lib/raft/core/index.js'

/** Regression seeds, which run in addition to the seeds from 1 to N. */
const failedOnce: Readonly<Record<Incident, readonly number[]>> = {
  'broken-link': [],
  sleeper: [],
  'leader-vanishes': [],
  // 3: a heartbeat arrived after the death report. 5: votes stayed split. 902: a node deposed the leader it had just voted for.
  'leader-dies': [3, 5, 462, 902, 1361],
}

function failures(incident: Incident, seeds: number, options: Partial<FailoverOptions> = {}): readonly string[] {
  const found: string[] = []
  for (const seed of [...Array.from({ length: seeds }, (_, at) => at + 1), ...failedOnce[incident]]) {
    const verdict = simulateFailover({ ...options, seed, incident })
    if (verdict.outcome === 'violated') found.push(`seed ${seed} step ${verdict.step} ${verdict.check}: ${verdict.message}`)
  }
  return found
}

const withoutPreVote = { createCore: (config: SimCoreConfig) => new RawNode({ ...config, preVote: false, checkQuorum: false }) }

t.test('a leader with a quorum survives one permanently broken link, one-way or two-way, despite false death reports', (t) => {
  t.same(failures('broken-link', 200), [])
  t.not(failures('broken-link', 20, { hooks: withoutPreVote }).length, 0, 'without pre-vote and check-quorum it does not')
  t.end()
})

t.test('a follower that is repeatedly paused beyond the election timeout changes no term', (t) => {
  t.same(failures('sleeper', 200), [])
  t.end()
})

t.test('missing pre-vote is caught only when resumed nodes process their missed ticks first', (t) => {
  t.not(failures('sleeper', 20, { hooks: withoutPreVote }).length, 0)
  // `hastyTimersRate` is the chance that a resumed node processes its missed ticks before any message. It defaults to 1.
  t.same(failures('sleeper', 20, { hooks: withoutPreVote, hastyTimersRate: 0 }), [])
  t.end()
})

t.test('a dead leader is replaced within a few ticks of the report, regardless of the election timeout', (t) => {
  t.same(failures('leader-dies', 500), [])
  // If the nodes ignore the death reports, every seed fails.
  t.equal(failures('leader-dies', 10, { hooks: { evidence: 'ignored' } }).length, 10 + failedOnce['leader-dies'].length)
  t.end()
})

t.test('a leader that vanishes is replaced after the election timeout', async (t) => {
  for (const electionTicks of [10, 50]) {
    const lines: string[] = []
    const trace = (line: string) => void lines.push(line)
    const { failoverTicks = 0 } = simulateFailover({ seed: 1, incident: 'leader-vanishes', electionTicks, trace })
    t.ok(failoverTicks >= electionTicks - 2 && failoverTicks < 5 * electionTicks, `${failoverTicks} ticks`)
    t.equal(lines.filter((line) => line.includes('becomes the leader')).length, 2)
    t.match(lines.join('\n'), /\d finishes a write to its disk/)
  }
  t.throws(() => simulateFailover({ seed: 1, incident: 'leader-vanishes', electionTicks: 1 }), { message: /electionTicks/ })
})

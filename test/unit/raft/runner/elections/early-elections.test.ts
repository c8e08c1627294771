/**
 * Tests `EarlyElection`, which lets a Raft candidate retry an undecided election up to twice without waiting for a full election
 * timeout. The tests set the peer's role by hand, and `lead: 0` means that no leader is known.
 */
import t from 'tap'
import { seededRandom } from '../../../../../lib/base/random.js'
import type { BasicStatus } from '../../../../../lib/raft/core/index.js'
import { EarlyElection } from '../../../../../lib/raft/runner/elections/early-elections.js'

function setUp(electionTicks = 10, seed = 1) {
  const status: { raftState: BasicStatus['raftState']; lead: number } = { raftState: 'StateFollower', lead: 2 }
  let [now, requests] = [0, [] as number[]]
  const earlyElection = new EarlyElection({
    electionTicks,
    random: seededRandom(seed),
    status: () => status,
    campaign: () => requests.push(now),
  })
  return {
    status,
    /** Advances by `ticks` and returns the relative ticks at which the peer campaigned. */
    pass(ticks: number): readonly number[] {
      requests = []
      for (now = 1; now <= ticks; now++) earlyElection.tick()
      return requests
    },
  }
}

t.test('a candidate retries after 0.3 to 0.6 election timeouts, then after twice that, and then no longer retries early', (t) => {
  for (let seed = 0; seed < 50; seed++) {
    const { status, pass } = setUp(10, seed)
    status.raftState = 'StatePreCandidate'
    status.lead = 0
    const [first = 0, second = 0, ...more] = pass(100)
    if (first < 3 || first > 6 || second - first < 6 || second - first > 12) t.fail(`seed ${seed}: ${first}, ${second}`)
    t.strictSame(more, [])
  }
  t.end()
})

t.test('followers and leaders do not campaign early, and a known leader resets the retry limit', (t) => {
  const { status, pass } = setUp()
  t.strictSame(pass(50), [])
  status.raftState = 'StateLeader'
  t.strictSame(pass(50), [])
  status.raftState = 'StateCandidate'
  status.lead = 0
  t.equal(pass(50).length, 2)
  status.raftState = 'StateFollower'
  pass(1)
  status.raftState = 'StateCandidate'
  t.equal(pass(50).length, 0, 'it lost, and no leader came of it')
  Object.assign(status, { raftState: 'StateFollower', lead: 3 })
  pass(1)
  Object.assign(status, { raftState: 'StateCandidate', lead: 0 })
  t.equal(pass(50).length, 2)
  t.end()
})

t.test('the wait restarts after winning the pre-vote', (t) => {
  const { status, pass } = setUp(20)
  Object.assign(status, { raftState: 'StatePreCandidate', lead: 0 })
  t.strictSame(pass(5), [])
  status.raftState = 'StateCandidate'
  t.ok((pass(50)[0] ?? 0) >= 6)
  t.end()
})

t.test('a candidate waits at least two ticks for responses, however short the timeout', (t) => {
  const { status, pass } = setUp(3)
  status.raftState = 'StateCandidate'
  t.ok((pass(50)[0] ?? 0) >= 2)
  t.end()
})

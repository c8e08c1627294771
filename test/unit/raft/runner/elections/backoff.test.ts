/** Tests `ElectionBackoff`, which holds the election timers while votes may be waiting for a disk. `lead: 0` means no leader. */
import t from 'tap'
import { ElectionBackoff } from '../../../../../lib/raft/runner/elections/backoff.js'

function setUp() {
  let now = { term: 0, lead: 0, isWriting: false }
  const backoff = new ElectionBackoff({ electionTicks: 10, status: () => now, isWriting: () => now.isWriting })
  /** How many of 200 ticks are ignored. */
  const ignored = (term: number, lead: number, isWriting = false): number => {
    now = { term, lead, isWriting }
    return Array.from({ length: 200 }, () => backoff.excuses(1)).filter(Boolean).length
  }
  return { backoff, ignored }
}

t.test('from the second term without a leader, the extra wait doubles up to eight timeouts', async (t) => {
  const { ignored } = setUp()
  t.equal(ignored(7, 0), 0, 'the term at startup is no failed election')
  t.strictSame(
    [8, 9, 10, 11, 12].map((term) => ignored(term, 0)),
    [0, 20, 40, 80, 80],
  )
  t.equal(ignored(12, 0), 0, 'a peer that stays in its term waits only once')
  t.strictSame([ignored(12, 3), ignored(13, 0), ignored(14, 0)], [0, 0, 20], 'a leader resets the wait')
})

t.test("a peer's own writes stop the timers only during an election", async (t) => {
  const { ignored } = setUp()
  t.strictSame([ignored(1, 3, true), ignored(1, 0, true)], [0, 0], "a dead leader's last entries do not delay the failover")
  t.strictSame([ignored(2, 0, true), ignored(2, 0)], [200, 0])
  t.strictSame([ignored(3, 0, true), ignored(3, 0)], [200, 20], 'the extra wait begins after the write')
})

t.test('a rejected vote ends the extra wait of its term only', async (t) => {
  const { backoff, ignored } = setUp()
  for (const term of [1, 2]) ignored(term, 0)
  backoff.onMessages([{ type: 'MsgVoteResp', reject: true, term: 3 }])
  t.equal(ignored(3, 0), 0)
  backoff.onMessages([
    { type: 'MsgVoteResp', reject: false, term: 4 },
    { type: 'MsgPreVoteResp', reject: true, term: 4 },
  ])
  t.equal(ignored(4, 0), 40)
})

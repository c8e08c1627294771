/** Tests `ElectionBackoff`, which holds the election timers while votes may be waiting for a disk. `lead: 0` means no leader. */
import t from 'tap'
import { ElectionBackoff } from '../../../../../lib/raft/runner/elections/backoff.js'

function setUp(drawn = 1) {
  let now = { term: 0, lead: 0, isWriting: false }
  const backoff = new ElectionBackoff({
    electionTicks: 10,
    random: () => drawn,
    status: () => now,
    isWriting: () => now.isWriting,
  })
  /** How many of 200 ticks are ignored. */
  const ignored = (term: number, lead: number, isWriting = false): number => {
    now = { term, lead, isWriting }
    return Array.from({ length: 200 }, () => backoff.excuses(1)).filter(Boolean).length
  }
  const between = (term: number, lead: number): void => {
    now = { term, lead, isWriting: false }
    backoff.update()
  }
  return { ignored, between }
}

t.test('from the second term without a leader, the extra wait doubles up to 16 timeouts', async (t) => {
  const { ignored } = setUp()
  t.equal(ignored(7, 0), 0, 'the term at startup is no failed election')
  t.strictSame(
    [8, 9, 10, 11, 12, 13].map((term) => ignored(term, 0)),
    [0, 20, 40, 80, 160, 160],
  )
  t.equal(ignored(13, 0), 0, 'a peer that stays in its term waits only once')
  t.strictSame([ignored(13, 3), ignored(14, 0), ignored(15, 0)], [0, 0, 20], 'a leader resets the wait')
})

t.test("a peer's own writes stop the timers only during an election", async (t) => {
  const { ignored } = setUp()
  t.strictSame([ignored(1, 3, true), ignored(1, 0, true)], [0, 0], "a dead leader's last entries do not delay the failover")
  t.strictSame([ignored(2, 0, true), ignored(2, 0)], [200, 0])
  t.strictSame([ignored(3, 0, true), ignored(3, 0)], [200, 20], 'the extra wait begins after the write')
})

t.test('up to half of the wait is left out at random', async (t) => {
  const { ignored } = setUp(0)
  t.strictSame(
    [1, 2, 3, 4].map((term) => ignored(term, 0)),
    [0, 0, 10, 20],
  )
})

t.test('a term whose leader came and went between two ticks has not failed', async (t) => {
  const { ignored, between } = setUp()
  for (const term of [1, 2, 3]) for (const lead of [0, 3]) between(term, lead)
  t.equal(ignored(4, 0), 0)
})

/** Tests `ElectionBackoff`, which holds the election timers while votes may be waiting for a disk. `lead: 0` means no leader. */
import t from 'tap'
import { ElectionBackoff } from '../../../../../lib/raft/runner/elections/backoff.js'

function setUp() {
  const backoff = new ElectionBackoff(10)
  /** How many of 200 ticks are ignored. */
  return (term: number, lead: number, isWriting = false): number =>
    Array.from({ length: 200 }, () => backoff.excuses(1, { term, lead }, isWriting)).filter(Boolean).length
}

t.test('from the second term without a leader, the extra wait doubles up to eight timeouts', async (t) => {
  const ignored = setUp()
  t.equal(ignored(7, 0), 0, 'the term at startup is no failed election')
  t.strictSame(
    [8, 9, 10, 11, 12].map((term) => ignored(term, 0)),
    [0, 20, 40, 80, 80],
  )
  t.equal(ignored(12, 0), 0, 'a peer that stays in its term waits only once')
  t.strictSame([ignored(12, 3), ignored(13, 0), ignored(14, 0)], [0, 0, 20], 'a leader resets the wait')
})

t.test("a peer's own writes stop the timers only while it has no leader", async (t) => {
  const ignored = setUp()
  t.strictSame([ignored(1, 3, true), ignored(2, 0, true), ignored(2, 0)], [0, 200, 0])
  t.strictSame([ignored(3, 0, true), ignored(3, 0)], [200, 20], 'the extra wait begins after the write')
})

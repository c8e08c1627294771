/** Tests where the Raft lab forks a run. A link's `script` lists actions as `TIME_MS:ACTION:SERVER`, and `at` is the time shown. */
import t from 'tap'
import { forkOf, isRewound } from '../../../../lib/lab/raft-lab/forks.js'
import { parseLink } from '../../../../lib/lab/raft-lab/link.js'

t.test('a run is rewound if it has a later action, or was seen at a later time', async (t) => {
  for (const [link, reachedMs, expected] of [
    ['script=100:crash:1&at=500', 500, false],
    ['script=500:crash:1&at=500', 0, false],
    ['script=100:crash:1&at=500', 510, true],
    ['script=600:crash:1&at=500', 500, true],
    ['at=0', 10, true],
  ] as const)
    t.equal(isRewound(parseLink(link), reachedMs), expected, `${link}, seen up to ${reachedMs}`)
})

t.test("a fork drops later actions, and during a challenge's opening it is a fresh attempt", async (t) => {
  const opening = parseLink('script=0:hold,300:crash:2&at=400')
  const attempt = 'script=0:hold,300:crash:2,400:split:1,700:heal'
  for (const [atMs, start, expected] of [
    [700, opening, `${attempt}&at=700`],
    [400, opening, 'script=0:hold,300:crash:2,400:split:1&at=400'],
    [390, opening, 'script=0:hold,300:crash:2&at=400'],
    [0, opening, 'script=0:hold,300:crash:2&at=400'],
    [0, undefined, 'script=0:hold'],
  ] as const)
    t.same(forkOf(parseLink(`${attempt}&at=${atMs}`), start), parseLink(expected), `at ${atMs}`)
})

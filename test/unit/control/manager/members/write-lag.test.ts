/** Tests which members count as slow. A row has one `lastIndex/match` for every 250 ms, and the limit is 500 ms. */
import t from 'tap'
import { WriteLag } from '../../../../../lib/control/manager/members/write-lag.js'

t.test('a member is slow from a late write until a quick one', async (t) => {
  const rows: [name: string, sights: string, slow: string][] = [
    ['writes that are stored in time', '1/1 2/1 2/2 3/3 4/3 5/4', '......'],
    ['a late write counts before it is stored, and while nothing follows', '2/1 2/1 2/1 2/2 2/2', '..sss'],
    ['a write that is stored together with the late one proves nothing', '2/1 3/1 3/1 3/3 3/3', '..sss'],
    ['nor does one that is still pending', '2/1 3/1 3/2 3/2 3/2 3/3', '..ssss'],
    ['a quick write ends it', '2/1 2/1 2/2 3/2 3/3', '..ss.'],
    ['also one that falls between two updates', '2/1 2/1 2/2 3/3', '..s.'],
  ]
  for (const [name, sights, slow] of rows) {
    const lag = new WriteLag(500)
    const seen = sights.split(' ').map((sight, at) => {
      const [lastIndex = 0, match = 0] = sight.split('/').map(Number)
      lag.update({ term: 1, lastIndex, progress: new Map([[2, { match }]]) }, at * 250)
      return lag.isSlow(2) ? 's' : '.'
    })
    t.equal(seen.join(''), slow, name)
  }
})

t.test('a new term starts afresh', async (t) => {
  const lag = new WriteLag(500)
  const sight = { term: 1, lastIndex: 2, progress: new Map([[2, { match: 1 }]]) }
  for (const nowMs of [0, 500]) lag.update(sight, nowMs)
  t.equal(lag.isSlow(2), true)
  lag.update({ ...sight, term: 2 }, 750)
  t.equal(lag.isSlow(2), false)
})

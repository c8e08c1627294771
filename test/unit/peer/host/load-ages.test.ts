/**
 * Tests `LoadAges`, which tracks how long ago each node's latest load report arrived. `saw` takes a node, its report (undefined
 * while gossip hides it) and the time. A report's `count` is its sequence number.
 */
import t from 'tap'
import { LoadAges } from '../../../../lib/peer/host/load-ages.js'

t.test('a load report does not become fresher by being repeated or hidden', async (t) => {
  const ages = new LoadAges()
  t.equal(ages.ageMs('a', 5), undefined)
  ages.saw('a', undefined, 5)
  t.equal(ages.ageMs('a', 5), undefined, 'never reported')
  ages.saw('a', { count: 7 }, 10)
  ages.saw('a', { count: 7 }, 40)
  t.equal(ages.ageMs('a', 50), 40)
  ages.saw('a', undefined, 60)
  ages.saw('a', { count: 7 }, 70)
  t.equal(ages.ageMs('a', 80), 70)
  ages.saw('a', { count: 8 }, 90)
  t.equal(ages.ageMs('a', 100), 10)
})

t.test('a restarted node’s lower count is a new report; a forgotten node has no age', async (t) => {
  const ages = new LoadAges()
  ages.saw('a', { count: 500 }, 0)
  ages.saw('a', { count: 1 }, 100)
  t.equal(ages.ageMs('a', 101), 1)
  ages.forget('a')
  t.equal(ages.ageMs('a', 102), undefined)
})

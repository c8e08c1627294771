import t from 'tap'
import { runAll, seedsBetween } from './hold-seeds.js'

t.test('every claim holds on the other seeds', (t) => {
  const { failures, events, counts } = runAll(seedsBetween(10, 100))
  t.comment(`${events} events, ${JSON.stringify(counts)}`)
  t.same(failures, [])
  t.end()
})

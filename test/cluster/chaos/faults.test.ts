/**
 * Unit tests of the chaos test's own helpers: seeded fault plans, partition shapes and the comparison of managers' state.
 * `cutsOf` lists the [from, to] pairs of machines between which packets are dropped. `unheard`, `deaf` and `alone` cut the
 * outgoing, incoming and all packets of the first machine in `order`.
 */
import t from 'tap'
import { seededRandom } from '../../../lib/base/random.js'
import { faultNames, faults } from './faults/index.js'
import { cutsOf } from './faults/partition.js'
import { differences } from './own-tables.js'

t.test('the same seed gives the same faults, and another seed gives different faults', async (t) => {
  const plansOf = (seed: number): unknown[] => {
    const random = seededRandom(seed)
    return faultNames.flatMap((name) => Array.from({ length: 20 }, () => faults[name].draw(random).plan))
  }
  t.same(plansOf(7), plansOf(7))
  t.notSame(plansOf(7), plansOf(8))
  t.same(JSON.parse(JSON.stringify(plansOf(7))), plansOf(7), 'plain data')
})

t.test('a partition is longer than five seconds now and then', async (t) => {
  const random = seededRandom(1)
  const plans = Array.from({ length: 50 }, () => faults.partition.draw(random).plan as { readonly forMs: number })
  t.ok(plans.some(({ forMs }) => forMs > 5_000))
  t.ok(plans.some(({ forMs }) => forMs < 5_000))
})

t.test('the shapes of a partition lose packets in the directions that they name', async (t) => {
  const order = [2, 0, 1, 3, 4]
  const fromTwo = [0, 1, 3, 4].map((other) => [2, other])
  const toTwo = [0, 1, 3, 4].map((other) => [other, 2])
  t.same(cutsOf('unheard', order), fromTwo)
  t.same(cutsOf('deaf', order), toTwo)
  t.same(cutsOf('alone', order), [...fromTwo, ...toTwo])
  t.equal(cutsOf('two groups', order).length, 2 * 2 * 3)
  for (const one of order) {
    const lost = cutsOf('ring', order).filter(([from]) => from === one)
    t.equal(lost.length, 2, `${one} reaches its two neighbours only`)
  }
})

t.test('table differences between managers are reported by kind of row', async (t) => {
  // For each kind of row in the cluster state, a manager reports the count and a digest.
  const same = { appliedIndex: 9, rows: { kv: '3 rows, aa', node: '5 rows, bb' } }
  t.same(
    differences(
      new Map([
        ['m1', same],
        ['m2', same],
      ]),
    ),
    [],
  )
  const other = { appliedIndex: 9, rows: { kv: '2 rows, cc', node: '5 rows, bb' } }
  t.same(
    differences(
      new Map([
        ['m1', same],
        ['m2', other],
      ]),
    ),
    ['kv: m1 has 3 rows, aa; m2 has 2 rows, cc'],
  )
})

/**
 * Tests the benchmark that compares this build (`ours`) with a released one. `compared` turns the samples of both sides into a
 * result row, in which `skein` is this build's median and `rival` the release's.
 */
import t from 'tap'
import { alternate, compared as beside, rowsFor } from '../../../bench/releases/comparison.js'

const compared = (metric: { name: string; better: 'more' | 'less' }, samples: { ours: number[]; released: number[] }) =>
  beside({ ...metric, samples }, { release: '0.9.0' })

t.test('a row fails only when this build is worse by more than 15 %', async (t) => {
  for (const [better, ours, ok] of [
    ['more', 85, true],
    ['more', 84, false],
    ['more', 300, true],
    ['less', 115, true],
    ['less', 116, false],
    ['less', 1, true],
  ] as const)
    t.equal(compared({ name: 'x', better }, { ours: [ours], released: [100] }).ok, ok, `${ours}, where ${better} is better`)
})

t.test('a row that is already worse names its cause, and may not get worse', async (t) => {
  for (const [better, ratio, ours, bar, ok] of [
    ['less', 2, 229, '≤ 2.3× 0.5.0', true],
    ['less', 2, 231, '≤ 2.3× 0.5.0', false],
    ['more', 0.8, 69, '≥ 0.68× 0.5.0', true],
    ['more', 0.8, 67, '≥ 0.68× 0.5.0', false],
  ] as const) {
    const baseline = { release: '0.5.0', behind: { ratio, cause: 'It does more.' } } as const
    const row = beside({ name: 'x', better, samples: { ours: [ours], released: [100] } }, baseline)
    t.match(row, { ok, bar, release: '0.5.0', cause: 'It does more.' })
  }
})

t.test('each row is compared with its own baseline, and none is left out in silence', async (t) => {
  const row = (name: string) => ({ name, better: 'less', samples: { ours: [1], released: [1] } }) as const
  const baselines = { a: { release: '0.5.0' }, b: { release: '0.9.0' }, c: { release: '0.5.0' } } as const
  const rows = rowsFor('0.5.0', [row('a'), row('b')], baselines).map(({ figure, ok }) => `${figure} ${ok}`)
  t.strictSame(rows, ['a true', 'c false'])
  t.throws(() => rowsFor('0.5.0', [row('d')], baselines), /no release for "d"/)
})

t.test('a difference below the resolution passes, and a side without samples fails', async (t) => {
  const metric = { name: 'x', better: 'less', resolution: 0.1 } as const
  t.equal(compared(metric, { ours: [0.15], released: [0.1] }).ok, true)
  t.equal(compared(metric, { ours: [0.25], released: [0.1] }).ok, false)
  t.equal(compared(metric, { ours: [], released: [0.1] }).ok, false)
})

t.test('a row has medians, their ratio and the spread of each side', async (t) => {
  const row = compared({ name: 'x', better: 'more' }, { ours: [18, 20, 900, 22, 1], released: [10, 10, 10] })
  t.match(row, { skein: 20, rival: 10, ratio: 2, spread: { ours: 0.2, released: 0 } })
})

t.test('the sides take turns at going first', async (t) => {
  let count = 0
  t.same(await alternate({ ours: 'a', released: 'b' }, 2, async (side) => `${side}${count++}`), {
    ours: ['a0', 'a3'],
    released: ['b1', 'b2'],
  })
})

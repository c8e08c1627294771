/**
 * Tests `ClockDifferences`, which estimates how far another node's wall clock is ahead of ours, from the timestamps in the
 * reports (rows) that the node gossips. Transit delay can only lower an estimate, so the higher of the last two is used. A first
 * row that appears more than 2 s old gives no estimate.
 */
import t from 'tap'
import { ClockDifferences } from '../../../../lib/peer/host/clock-differences.js'

/** A row's timestamp by the sender's clock, and its arrival time by the local clock. */
type Row = readonly [theirs: number, ours: number]

function afterRows(rows: readonly Row[]): number | undefined {
  const clocks = new ClockDifferences()
  for (const [at, [wallMs, ours]] of rows.entries()) {
    clocks.saw('w1', { count: at + 1, wallMs }, ours)
    clocks.saw('w1', { count: at + 1, wallMs }, ours + 5_000) // a duplicate of the same row
  }
  return clocks.aheadMs('w1')
}

t.test('clock offsets are estimated from row timestamps, ignoring transit delay', async (t) => {
  const cases: readonly (readonly [what: string, rows: readonly Row[], expected: number | undefined])[] = [
    ['nothing was sent', [], undefined],
    ['a clock like ours, 100 ms away', [[1_000_000, 1_000_100]], -100],
    ['ahead', [[1_060_000, 1_000_000]], 60_000],
    ['a first row that looks 40 s old may just have been delayed', [[960_000, 1_000_000]], undefined],
    [
      'behind, as the next row shows',
      [
        [940_000, 1_000_000],
        [1_000_000, 1_060_000],
      ],
      -60_000,
    ],
    [
      'the first row was delayed, the next was not',
      [
        [960_000, 1_000_000],
        [1_020_000, 1_020_050],
      ],
      -50,
    ],
    [
      'one row was held up',
      [
        [1_000_000, 1_000_010],
        [1_060_000, 1_090_000],
      ],
      -10,
    ],
    [
      'set back, as two rows show',
      [
        [1_000_000, 1_000_000],
        [1_000_000, 1_060_000],
        [1_060_000, 1_120_000],
      ],
      -60_000,
    ],
  ]
  for (const [what, rows, expected] of cases) t.equal(afterRows(rows), expected, what)
})

t.test('a row without a timestamp gives no estimate, and a removed node is forgotten', async (t) => {
  const clocks = new ClockDifferences()
  clocks.saw('w1', { count: 1 }, 5)
  t.equal(clocks.aheadMs('w1'), undefined)
  clocks.saw('w1', { count: 2, wallMs: 9 }, 5)
  clocks.saw('w1', undefined, 6)
  t.equal(clocks.aheadMs('w1'), 4, 'hidden while it is down, not forgotten')
  clocks.forget('w1')
  t.equal(clocks.aheadMs('w1'), undefined)
})

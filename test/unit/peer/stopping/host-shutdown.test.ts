/**
 * Tests how much time a node gets to move its tasks elsewhere while its host shuts down. It gets systemd's stop timeout, less the
 * tasks' stop grace period and 15 s, but at least a quarter of the timeout. An infinite or missing timeout counts as 90 s.
 */
import t from 'tap'
import { readStopTimeoutMs } from '../../../../lib/base/systemd.js'
import { moveBudgetMs } from '../../../../lib/peer/stopping/host-shutdown.js'

t.test("moves get the part of systemd's stop timeout that the other tasks do not need", async (t) => {
  // Columns: systemd's stop timeout, the tasks' stop grace period in ms, and the expected time for moves in ms.
  const cases = [
    ['1min 30s', 10_000, 65_000],
    ['1min 30s', 600_000, 22_500],
    ['1h 500ms', 0, 3_585_500],
    ['2.500000s', 10_000, 625],
    ['infinity', 0, 75_000],
    ['', 0, 75_000],
  ] as const
  for (const [span, graceMs, budgetMs] of cases) t.equal(moveBudgetMs(readStopTimeoutMs(span), graceMs), budgetMs, span)
})

/** Tests what the dashboard shows for job queues. Throughput is in jobs per second, derived from successive totals. */
import t from 'tap'
import { jobDetails, QueueMeter } from '../../../../lib/features/web/dashboard/queue-rows.js'
import type { QueueStatus } from '../../../../lib/index.js'

t.test('throughput is a recent average, and unknown at first, after a reset and without a leader', async (t) => {
  const meter = new QueueMeter()
  // Each row has the time, the total of completed jobs, whether the reading is from a manager without a leader, and the expected
  // throughput. That is averaged over 10 s, or since the previous reading if that is older.
  for (const [seconds, completed, stale, expected] of [
    [0, 100, false, undefined],
    [5, 150, false, 10],
    [10, 150, false, 5],
    [15, 150, false, 0],
    [45, 180, false, 1],
    [46, 3, false, undefined],
    [47, 200, true, undefined],
    [48, 900, false, undefined],
    [49, 902, false, 2],
  ] as const) {
    const queue = { name: 'mail', counts: { waiting: 0 }, totals: { added: 0, completed, failed: 0 } } as QueueStatus
    t.equal(meter.rowsOf({ items: [queue], stale }, seconds * 1_000)[0]?.throughput?.completed, expected, `at ${seconds} s`)
  }
})

t.test('large data is truncated with a notice, and a result of null is shown', async (t) => {
  const at = new Date(0)
  const job = { id: 'a', state: 'completed', priority: 0, attempts: 1, attemptsMax: 1, addedAt: at, at, sizeBytes: 0 } as const
  const { data, result } = jobDetails({ ...job, errors: [], data: 'x'.repeat(1e6), result: null, logs: [] })
  t.match(data.slice(100_000), /^\n… truncated/)
  t.equal(result, 'null')
})

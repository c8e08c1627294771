/**
 * Tests `LagMeter`, which measures event-loop lag and distinguishes sustained overload from isolated stalls. `sample` takes how
 * late a timer fired, and `sustainedMs` is the mean of the last 15 samples without the worst three. Also tests that `HealthMeter`
 * does not mistake that lag for slow disk syncs.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { HealthMeter } from '../../../../lib/peer/host/health-meter.js'
import { LagMeter } from '../../../../lib/peer/host/lag-meter.js'

t.test('lasting and recurring lag is sustained, and isolated stalls are not', async (t) => {
  const after = (samples: readonly number[]) => {
    const meter = new LagMeter({ now: () => 0 })
    return samples.map((ms) => meter.sample(ms)).at(-1)?.sustainedMs
  }
  t.equal(after([3_600_000, 0, 9_000, 9_000]), 0)
  t.equal(after(Array(15).fill(200)), 200)
  t.equal(after(Array.from({ length: 15 }, (_, at) => (at % 3 === 0 ? 900 : 0))), 150)
  t.equal(after([...Array(15).fill(200), ...Array(12).fill(0)]), 0)
})

t.test('a blocked thread lags even if its timer is punctual', async (t) => {
  let nowMs = 0
  const meter = new LagMeter({ now: () => nowMs })
  meter.sample(0)
  await setImmediate()
  nowMs += 200
  await setImmediate()
  t.equal(meter.sample(0).latestMs, 200)
})

t.test('syncs that waited for the event loop do not count against the disk before or after an overload', async (t) => {
  // Cumulative sync times of the Raft log, in seconds. The reported `syncMs` includes event-loop lag only while that is
  // sustained. Otherwise the lag is subtracted, down to 1 ms. New writes have a weight of 0.3 in the average.
  let syncs = { count: 1, sum: 0.6, max: 0.6 }
  const none = () => undefined
  const health = new HealthMeter({
    writeAgeMs: () => 0,
    diskFreeBytes: async () => 1,
    syncSeconds: () => syncs,
    datagrams: none,
    certificate: none,
  })
  t.equal(health.sample({ latestMs: 200, sustainedMs: 0 }).syncMs, 1)
  t.equal(
    health.sample({ latestMs: 200, sustainedMs: 200 }).syncMs,
    600,
    'sustained lag is included, because it endangers elections too',
  )
  t.equal(health.sample({ latestMs: 1, sustainedMs: 1 }).syncMs, 1, 'without another write')
  syncs = { count: 2, sum: 1.6, max: 1 }
  t.equal(health.sample({ latestMs: 5, sustainedMs: 5 }).syncMs, 301, 'a slow disk still shows')
})

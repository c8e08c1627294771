/**
 * Tests when `LoadMeter` publishes a node's CPU, memory and event-loop load. Also tests `nextEpoch`, which numbers the starts of
 * a peer.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { nextEpoch } from '../../../../lib/peer/directory/state-dir.js'
import { LoadMeter } from '../../../../lib/peer/host/load-meter.js'
import type { LoadRow } from '../../../../lib/protocol/contract/peers/worker-rows.js'

t.test(
  'load is published when it changes by more than a tenth, at most every ten seconds, and at least once a minute',
  async (t) => {
    const clock = new ManualClock()
    const published: LoadRow[] = []
    let busyPart = 0
    const times = { busy: 0, total: 0 }
    let tasks = 0
    let engineDiskFreeBytes = 1e10
    const meter = new LoadMeter({
      clock,
      cpuTimes: () => {
        times.total += 1_000
        times.busy += 1_000 * busyPart
        return { ...times }
      },
      memoryFreeBytes: () => 1_000,
      unreserved: () => ({ unreservedCpuNanos: 1, unreservedMemoryBytes: 1, tasks }),
      health: () => ({ diskFreeBytes: 1e11, engineDiskFreeBytes }),
      publish: (load) => published.push(load),
    })
    meter.start()
    clock.advance(2_000 + 9 * 60_000)
    t.equal(published.length, 10, 'quiet: once a minute')
    t.match(published.at(-1), { cpu: 0, lagMs: 0, count: 10 })
    busyPart = 1
    clock.advance(8_000)
    t.equal(published.length, 10, 'not so soon again')
    clock.advance(2_000)
    t.equal(published.length, 11)
    clock.advance(60_000)
    t.ok((published.at(-1)?.cpu ?? 0) > 0.95, 'the average converges')
    const before = published.length
    tasks = 3
    clock.advance(2_000)
    t.equal(published.length, before + 1)
    t.equal(published.at(-1)?.tasks, 3, 'a new task is published at once')
    engineDiskFreeBytes = 1e8
    clock.advance(10_000)
    t.equal(published.at(-1)?.engineDiskFreeBytes, 1e8, 'a disk that fills up does not wait for the minute')
    meter.stop()
    t.equal(clock.pending, 0)
  },
)

t.test('background noise on an idle machine is not published', async (t) => {
  const clock = new ManualClock()
  const random = seededRandom(7)
  const published: LoadRow[] = []
  const times = { busy: 0, total: 0 }
  const meter = new LoadMeter({
    clock,
    cpuTimes: () => {
      times.total += 1_000
      times.busy += 1_000 * (0.05 + 0.15 * random()) // 5 to 20 %
      return { ...times }
    },
    memoryFreeBytes: () => 8e9 * (0.97 + 0.06 * random()),
    unreserved: () => ({ unreservedCpuNanos: 1, unreservedMemoryBytes: 1, tasks: 1 }),
    health: () => ({}),
    publish: (load) => published.push(load),
  })
  meter.start()
  clock.advance(30 * 60_000)
  t.ok(published.length <= 32, `${published.length} statements in half an hour: one a minute, and one while the average came up`)
  meter.stop()
})

t.test('late timers are reported as lag', async (t) => {
  const clock = new ManualClock()
  const published: LoadRow[] = []
  const meter = new LoadMeter({
    clock,
    cpuTimes: () => ({ busy: 0, total: 0 }),
    memoryFreeBytes: () => 1,
    unreserved: () => ({ unreservedCpuNanos: 1, unreservedMemoryBytes: 1, tasks: 0 }),
    health: () => ({}),
    publish: (load) => published.push(load),
  })
  meter.start()
  clock.advance(2_000)
  clock.stall(12_000)
  t.ok((published.at(-1)?.lagMs ?? 0) >= 300, JSON.stringify(published.at(-1)))
  meter.stop()
})

t.test('an epoch is above all earlier ones, despite a lost disk or a wrong clock', async (t) => {
  // The arguments are the stored epoch and the wall time in milliseconds. The result is the time in seconds, or the stored epoch
  // plus one if that is higher.
  t.equal(nextEpoch(undefined, 5_000_000), 5_000)
  t.equal(nextEpoch(5_000, 5_000_999), 5_001, 'twice within a second')
  t.equal(nextEpoch(9_000, 5_000_000), 9_001, 'the clock was set back')
  t.equal(nextEpoch(9_000, Date.UTC(2107, 0)), 9_001, 'an impossible clock is ignored')
  t.equal(nextEpoch(2 ** 32, 5_000_000), 5_000, 'an impossible stored epoch is ignored')
})

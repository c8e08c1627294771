/**
 * Tests the leader's watermark for each node (`untilMs`): the time up to which all failures of its tasks are in the store.
 * Rolling updates need it to know that a new task has survived, and `request` the time that they wait for.
 *
 * A worker reports only changes, and a heartbeat may overtake such a report. So each heartbeat confirms ("vouches for") only the
 * time of the one before it. It may also carry `lagMs`, the age of the last ping that the worker's drivers (such as Docker)
 * answered, and gaps: times during which the worker could not observe a task. `reporting` starts a task report, and returns the
 * function that settles it.
 */
import t from 'tap'
import { ReportWatermarks } from '../../../../lib/control/dispatcher/report-watermarks.js'

/**
 * The node `n`, registered at time 0. `beat(atMs)` records a heartbeat and returns the interval until the next one, normally 900
 * ms. `reached` collects the watermark whenever it passes a requested time, or a gap opens or closes.
 */
function registered() {
  const reached: number[] = []
  const marks: ReportWatermarks = new ReportWatermarks(0, () => reached.push(marks.untilMs('n')))
  marks.registered('n', 0, 900)
  return { marks, reached, beat: (atMs: number) => marks.beat('n', atMs, 900, { lagMs: 0, gaps: [] }) }
}

t.test('a requested time is confirmed by two heartbeats right after it', async (t) => {
  const { marks, reached, beat } = registered()
  marks.request('n', 2_000)
  // The leader schedules one heartbeat for 2 ms after the requested time, and the next after the minimum interval of 150 ms.
  t.strictSame([900, 1_800, 2_002, 2_152].map(beat), [900, 202, 150, 900])
  t.strictSame(reached, [2_002])
})

t.test('the first heartbeat after a stall does not vouch for the stall, and the worker gets a full interval', async (t) => {
  const { marks, reached, beat } = registered()
  marks.request('n', 5_000)
  t.strictSame([beat(900), beat(7_000), marks.untilMs('n'), reached], [900, 900, 900, []])
})

t.test('the watermark does not advance past a report in flight, or the report that is queued behind it', async (t) => {
  const { marks, beat } = registered()
  beat(0)
  beat(900)
  const settle = marks.reporting('n')
  beat(1_800)
  settle('recorded')
  t.equal(marks.untilMs('n'), 0)
  marks.reporting('n')('recorded')
  t.equal(marks.untilMs('n'), 900)
  marks.reporting('n')('failed')
  beat(2_700)
  t.equal(marks.untilMs('n'), 900, 'a rejected report has yet to be sent again')
})

t.test('a heartbeat with lagMs confirms the time up to the last answered ping', async (t) => {
  const { marks, beat } = registered()
  beat(900)
  marks.beat('n', 1_800, 900, { lagMs: 0, gaps: [] })
  marks.beat('n', 2_700, 900, { lagMs: 600, gaps: [] })
  t.equal(marks.untilMs('n'), 1_200)
})

t.test('a gap gets the wider bounds, wakes the planners when it opens and closes, and outlasts a registration', async (t) => {
  const { marks, reached, beat } = registered()
  const report = (atMs: number, ages: { beganAgoMs: number; endedAgoMs?: number }) =>
    marks.beat('n', atMs, 900, { lagMs: 0, gaps: [{ tasks: ['a'], why: 'away', ...ages }] })
  beat(900)
  report(1_800, { beganAgoMs: 500 })
  report(2_700, { beganAgoMs: 1_400 })
  marks.registered('n', 3_000, 900)
  marks.beat('n', 3_900, 900)
  // The worker measured the ages at some time between two heartbeats. To be safe, a gap's start counts back from the earlier one
  // (900 - 500), and its end from the later one (4,800 - 300).
  t.strictSame([marks.gapsOn('n').get('a'), reached.length], [{ sinceMs: 400, why: 'away' }, 1])
  report(4_800, { beganAgoMs: 3_500, endedAgoMs: 300 })
  report(5_700, { beganAgoMs: 4_400, endedAgoMs: 1_200 })
  t.strictSame([marks.gapsOn('n').get('a'), reached.length], [{ sinceMs: 400, untilMs: 4_500, why: 'away' }, 2])
  for (const atMs of [6_600, 7_500, 8_400]) beat(atMs)
  t.equal(marks.gapsOn('n').size, 0, 'a gap that the heartbeats omit is forgotten')
})

t.test('the gap of a task that has ended stays until that end is recorded', async (t) => {
  const { marks, beat } = registered()
  const gapsAfter = (atMs: number): number => {
    marks.beat('n', atMs, 900, { lagMs: 0, gaps: [] })
    return marks.gapsOn('n').size
  }
  beat(900)
  marks.beat('n', 1_800, 900, { lagMs: 0, gaps: [{ tasks: ['a'], why: 'away', beganAgoMs: 500 }] })
  const settle = marks.reporting('n')
  t.strictSame([2_700, 3_600, 4_500, 5_400].map(gapsAfter), [1, 1, 1, 1])
  settle('recorded')
  t.strictSame([6_300, 7_200].map(gapsAfter), [1, 0])
})

t.test('a gap begins no earlier than the time for which the worker has vouched', async (t) => {
  const { marks, beat } = registered()
  beat(900)
  marks.beat('n', 1_800, 900, { lagMs: 0, gaps: [] })
  marks.beat('n', 2_700, 900, { lagMs: 0, gaps: [{ tasks: ['a'], why: 'away', beganAgoMs: 1_800 }] })
  t.equal(marks.gapsOn('n').get('a')?.sinceMs, 900)
})

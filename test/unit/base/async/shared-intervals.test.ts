/**
 * Tests `SharedIntervals`, which runs many periodic callbacks on few timers. A round is the group of up to 64 callbacks on one
 * timer. `clock.pending` counts timers, and `clock.stall` simulates a blocked event loop.
 */
import t from 'tap'
import { SharedIntervals } from '../../../../lib/base/async/shared-intervals.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'

t.test('a hundred callbacks run once per period on two timers', async (t) => {
  const clock = new ManualClock()
  const rounds = new SharedIntervals(clock, 2_000)
  const visited = new Array<number>(100).fill(0)
  const cancels = visited.map((_none, at) => {
    clock.advance(10)
    return rounds.add(() => {
      visited[at] = (visited[at] as number) + 1
    })
  })
  t.equal(clock.pending, 2)
  const before = [...visited]
  clock.advance(20_000)
  t.same(
    visited.map((count, at) => count - (before[at] as number)),
    new Array<number>(100).fill(10),
  )
  for (const end of cancels) end()
  t.equal(clock.pending, 0, 'a round without callbacks has no timer')
})

t.test('a callback first runs within one period and receives its due time', async (t) => {
  const clock = new ManualClock()
  const rounds = new SharedIntervals(clock, 2_000)
  rounds.add(() => undefined)
  clock.advance(1_500)
  const late: number[] = []
  rounds.add((dueMs) => late.push(clock.now() - dueMs))
  clock.advance(500)
  t.same(late, [0])
  clock.stall(3_000)
  t.same(late, [0, 1_000], 'the process stalled, so the callback was due a second ago')
  clock.advance(2_000)
  t.same(late.slice(2), [0])
})

t.test('a callback cancelled during its round does not run, and its place is reused', async (t) => {
  const clock = new ManualClock()
  const rounds = new SharedIntervals(clock, 2_000)
  const visited: string[] = []
  let endSecond = (): void => undefined
  rounds.add(() => {
    visited.push('first')
    endSecond()
  })
  endSecond = rounds.add(() => visited.push('second'))
  clock.advance(2_000)
  t.same(visited, ['first'])
  rounds.add(() => visited.push('third'))
  t.equal(clock.pending, 1)
  clock.advance(2_000)
  t.same(visited, ['first', 'first', 'third'])
})

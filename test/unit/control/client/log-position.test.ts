/**
 * Tests `LogPosition`, which lets a client resume following logs on another manager after its connection breaks. It requests an
 * overlapping time range and drops the lines that were already delivered.
 */
import t from 'tap'
import { LogPosition } from '../../../../lib/model/tasks/log-position.js'
import type { LogRequest } from '../../../../lib/protocol/contract/insight/logs.js'

interface Line {
  readonly task: string
  readonly stream: 'stdout' | 'stderr'
  readonly at: Date
  readonly text: string
}

const line = (task: string, atMs: number, text: string, stream: Line['stream'] = 'stdout'): Line => ({
  task,
  stream,
  at: new Date(atMs),
  text,
})
const request: LogRequest = { service: 'web', follow: true, tail: 5, sinceMs: 1_000 }

t.test('lines that the next manager repeats are dropped, and no line is lost', (t) => {
  const all = [
    line('a', 50_000, 'one'),
    line('b', 50_500, 'first of b'),
    line('a', 51_000, 'two'),
    line('a', 51_000, 'two'),
    line('a', 51_000, 'an error', 'stderr'),
    line('a', 51_000, 'three, in the same millisecond'),
    line('b', 49_000, 'its clock was set back'),
    line('c', 50_900, 'a task that was not read before'),
    line('a', 52_000, 'four'),
  ]
  // Each line is delivered once and in order, however often the link breaks.
  for (let first = 0; first <= 6; first++) {
    for (let second = first; second <= all.length; second++) {
      const position = new LogPosition(request)
      const reported: Line[] = []
      for (const until of [first, second, all.length]) {
        const { sinceMs = 0 } = position.request()
        const sent = all.slice(0, until).filter(({ at }) => at.getTime() >= sinceMs)
        reported.push(...sent.filter((each) => position.isNew(each)))
      }
      const ofTask = (task: string, lines: readonly Line[]): string[] =>
        lines.filter((each) => each.task === task).map(({ text }) => text)
      for (const task of ['a', 'c'])
        t.same(ofTask(task, reported), ofTask(task, all), `${task}, broken after ${first} and ${second}`)
    }
  }
  t.end()
})

t.test('the next manager is asked for lines from shortly before the last one, without the tail', (t) => {
  const position = new LogPosition(request)
  t.same(position.request(), request, 'as long as there was no line')
  position.isNew(line('a', 100_000, 'x'))
  t.same(position.request(), { service: 'web', follow: true, sinceMs: 70_000 })
  t.end()
})

t.test('the lines that a tail has left out do not appear after a restart', (t) => {
  const position = new LogPosition(request)
  const shown = [line('a', 50_000, 'last of a'), line('b', 52_000, 'last of b')]
  const leftOut = [line('c', 49_000, 'an earlier task'), line('a', 49_500, 'a', 'stderr'), line('b', 51_000, 'b', 'stderr')]
  const missed = [line('b', 53_000, 'new', 'stderr'), line('d', 54_000, 'a new task')]
  for (const each of shown) position.isNew(each)
  position.request()
  t.strictSame(
    [...leftOut, ...shown, ...missed].filter((each) => position.isNew(each)),
    missed,
  )
  t.end()
})

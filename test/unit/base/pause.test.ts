import { getEventListeners } from 'node:events'
import t from 'tap'
import { pause } from '../../../lib/base/pause.js'
import { ManualClock } from '../../../lib/lab/testing/manual-clock.js'

const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** Tracks whether the promise has resolved. */
function watched(wait: Promise<void>): { isOver: boolean } {
  const watch = { isOver: false }
  void wait.then(() => {
    watch.isOver = true
  })
  return watch
}

t.test('a pause lasts for the given time and cleans up after itself', async (t) => {
  const clock = new ManualClock()
  const { signal } = new AbortController()
  const watch = watched(pause(clock, 1_000, signal))
  clock.advance(999)
  await tick()
  t.notOk(watch.isOver)
  clock.advance(1)
  await tick()
  t.ok(watch.isOver)
  t.equal(getEventListeners(signal, 'abort').length, 0)
  const plain = watched(pause(clock, 10))
  clock.advance(10)
  await tick()
  t.ok(plain.isOver, 'without a signal too')
})

t.test('an abort ends a pause early, and an aborted signal skips the pause', async (t) => {
  const clock = new ManualClock()
  const stop = new AbortController()
  const watch = watched(pause(clock, 1_000, stop.signal))
  stop.abort()
  await tick()
  t.ok(watch.isOver)
  t.equal(clock.pending, 0)
  const late = watched(pause(clock, 1_000, stop.signal))
  await tick()
  t.ok(late.isOver)
  t.equal(clock.pending, 0)
  t.equal(getEventListeners(stop.signal, 'abort').length, 0)
})

/**
 * Tests `StatusBatch`, with which the leader combines many task status reports into few Raft proposals. `add` takes
 * `[key, status]` pairs, and resolves once they are committed. One proposal is in flight at a time, and proposals are 50 ms apart
 * unless a batch is full.
 */
import t from 'tap'
import { StatusBatch } from '../../../../lib/control/dispatcher/status-batch.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'

/** A batch of numbers, merged by taking the maximum. Each proposal stays pending until the test settles its `response`. */
function make(options: { readonly itemsMax?: number; readonly waitingMax?: number } = {}) {
  const clock = new ManualClock()
  const proposed: { readonly values: readonly number[]; readonly response: PromiseWithResolvers<void> }[] = []
  const batch = new StatusBatch<string, number>({
    clock,
    merge: Math.max,
    propose: (values) => {
      const response = Promise.withResolvers<void>()
      proposed.push({ values, response })
      return response.promise
    },
    ...options,
  })
  return { clock, batch, proposed, values: () => proposed.map((each) => each.values) }
}

const flush = async (): Promise<void> => {
  for (let tick = 0; tick < 5; tick++) await Promise.resolve()
}

t.test('the first status after an idle period is proposed at once, and later statuses are batched', async (t) => {
  const { clock, batch, proposed, values } = make()
  const first = batch.add([['a', 1]])
  t.same(values(), [[1]])
  proposed[0]?.response.resolve()
  await first
  await flush()
  clock.advance(10)
  const later = Promise.all([batch.add([['b', 2]]), batch.add([['c', 3]])])
  clock.advance(39)
  t.equal(proposed.length, 1)
  clock.advance(1)
  t.same(values()[1], [2, 3])
  proposed[1]?.response.resolve()
  await later
  clock.advance(1000)
  const quiet = batch.add([['d', 4]])
  t.same(values()[2], [4], 'after another idle period a status is proposed at once')
  proposed[2]?.response.resolve()
  await quiet
  t.equal(clock.pending, 0)
})

t.test('statuses with the same key are merged, and each reporter waits for the merged status', async (t) => {
  const { clock, batch, proposed, values } = make()
  const inFlight = batch.add([['x', 0]])
  const two = [batch.add([['a', 5]]), batch.add([['a', 3]])]
  clock.advance(60)
  t.equal(proposed.length, 1, 'one proposal at a time')
  proposed[0]?.response.resolve()
  await inFlight
  await flush()
  t.same(values()[1], [5])
  proposed[1]?.response.resolve()
  await Promise.all(two)
})

t.test('a full batch is proposed at once, split at itemsMax', async (t) => {
  const { batch, proposed, values } = make({ itemsMax: 2 })
  const first = batch.add([['a', 1]])
  const rest = batch.add([
    ['b', 2],
    ['c', 3],
    ['d', 4],
  ])
  proposed[0]?.response.resolve()
  await first
  await flush()
  t.same(values(), [[1], [2, 3]])
  proposed[1]?.response.resolve()
  await flush()
  t.same(values()[2], [4])
  proposed[2]?.response.resolve()
  await rest
})

t.test('a full queue refuses statuses, and a failed proposal rejects all its reporters', async (t) => {
  const { batch, proposed, clock } = make({ waitingMax: 2 })
  const first = batch.add([['a', 1]])
  const waiting = batch.add([
    ['b', 1],
    ['c', 1],
  ])
  await t.rejects(batch.add([['d', 1]]), { code: 'ERR_SKEIN_BUSY' })
  proposed[0]?.response.reject(new Error('no quorum'))
  await t.rejects(first, { message: 'no quorum' })
  await flush()
  clock.advance(50)
  proposed[1]?.response.resolve()
  await waiting
})

t.test('closing rejects waiting and new statuses, and waits for the proposal in flight', async (t) => {
  const { batch, proposed, clock } = make()
  const first = batch.add([['a', 1]])
  const waiting = batch.add([['b', 1]])
  const reason = new Error('over')
  let closed = false
  const closing = batch.close(reason).then(() => {
    closed = true
  })
  await t.rejects(waiting, reason)
  await t.rejects(batch.add([['c', 1]]), reason)
  await flush()
  t.equal(closed, false)
  proposed[0]?.response.resolve()
  await Promise.all([first, closing])
  t.equal(clock.pending, 0)
  t.equal(proposed.length, 1)
})

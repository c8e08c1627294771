/**
 * Tests `CallAdmission`, which spreads a burst of API calls over several turns of the event loop, in order of arrival, so that
 * Raft's heartbeats stay on time. Each turn starts calls for 25 ms, and releases waiting calls in batches of 16. `enter(waitMs)`
 * returns undefined if a call may start now, or else a promise that rejects if the call has waited longer than `waitMs`.
 */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { CallAdmission } from '../../../../../lib/control/manager/api/admission.js'

/** Each call takes `costMs` of the clock. */
function server(costMs: number) {
  let nowMs = 0
  const [admission, served] = [new CallAdmission({ now: () => nowMs }), [] as number[]]
  async function call(number: number, waitMs = Number.POSITIVE_INFINITY): Promise<void> {
    const admitted = admission.enter(waitMs)
    if (admitted !== undefined) await admitted
    nowMs += costMs
    served.push(number)
  }
  return { call, served }
}

const numbers = (length: number) => Array.from({ length }, (_, at) => at)

t.test('cheap calls never wait', async (t) => {
  const { call, served } = server(0.01)
  for (const number of numbers(2_000)) void call(number)
  t.equal(served.length, 2_000)
})

t.test('a burst is spread over turns of the event loop, and no later call overtakes it', async (t) => {
  const { call, served } = server(1)
  let count = 0
  while (count < 500) void call(count++)
  for (let before = 0; served.length < count; await setImmediate()) {
    t.ok(served.length - before <= 32)
    before = served.length
    void call(count++)
  }
  t.same(served, numbers(count))
})

t.test('a call that waits too long is rejected, and never runs', async (t) => {
  const { call, served } = server(10)
  const outcomes = await Promise.allSettled(numbers(100).map((number) => call(number, 300)))
  t.same(served, numbers(48))
  t.match(outcomes.slice(48), Array(52).fill({ reason: { code: 'ERR_SKEIN_BUSY' } }))
  await call(100, 300)
  t.equal(served.at(-1), 100)
})

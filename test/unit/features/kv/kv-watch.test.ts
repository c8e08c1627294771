/**
 * Tests `watchKeys`, which streams changes of the key-value store. After 15 s without a response it yields `stale`, to say that
 * the reader may be out of date.
 */
import t from 'tap'
import { watchKeys } from '../../../../lib/features/kv/kv-watch.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'

t.test('a watch without a response reports stale and then resumes', async (t) => {
  const [clock, contact] = [new ManualClock(), Promise.withResolvers<void>()]
  async function* stream(_method: string, params: object) {
    t.match(params, { prefix: 'a/', since: 7 })
    await contact.promise
    yield { type: 'removed', kind: 'kv', version: 8, was: { id: 'a/1' } }
  }
  const changes = watchKeys({ stream } as unknown as ControlCaller, clock, { prefix: 'a/', since: 7 }, undefined)
  const first = changes.next()
  clock.advance(15_000)
  t.strictSame((await first).value, { type: 'stale', version: 7 })
  contact.resolve()
  t.strictSame((await changes.next()).value, { type: 'removed', key: 'a/1', version: 8 })
})

/**
 * Tests `watchKeys`, which streams changes of the key-value store. After 15 s without a response it yields `stale`, to say that
 * the reader may be out of date. The fake manager rejects the `prefix` option, so the client must filter the keys itself.
 */
import t from 'tap'
import { deferred } from '../../../../lib/base/async/deferred.js'
import { SkeinError } from '../../../../lib/base/errors.js'
import { watchKeys } from '../../../../lib/features/kv/kv-watch.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'

t.test('a watch without a response reports stale and then resumes, even on a manager that cannot filter by prefix', async (t) => {
  const [clock, contact] = [new ManualClock(), deferred()]
  async function* stream(_method: string, params: object) {
    if ('prefix' in params) throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'unknown', { option: 'prefix' })
    await contact.promise
    for (const id of ['b', 'a/1']) yield { type: 'removed', kind: 'kv', version: 8, was: { id } }
  }
  const changes = watchKeys({ stream } as unknown as ControlCaller, clock, { prefix: 'a/', since: 7 }, undefined)
  const first = changes.next()
  clock.advance(15_000)
  t.strictSame((await first).value, { type: 'stale', version: 7 })
  contact.resolve()
  t.strictSame((await changes.next()).value, { type: 'removed', key: 'a/1', version: 8 })
})

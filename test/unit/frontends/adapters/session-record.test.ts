/** Tests when the HTTP session store rewrites a session, and when the session expires (`endMs`). */
import t from 'tap'
import { nextRecord, recordOf } from '../../../../lib/frontends/adapters/session-record.js'
import { ttlMsMax } from '../../../../lib/model/apps/kv.js'

/** The record of a session that is saved at `nowMs`, with a cookie that lasts `maxAge` ms. The 5 is the default lifetime in ms. */
const recordAt = (nowMs: number, maxAge: number, data = {}, cookie = {}) =>
  recordOf('id', { cookie: { originalMaxAge: maxAge, expires: new Date(nowMs + maxAge), ...cookie }, ...data }, 5, nowMs)

t.test('a stored session is rewritten only for a change, or after a tenth of its lifetime', async (t) => {
  const stored = recordAt(10_000, 1_000)
  // Columns: the case, the session to save, and the expiry that is written, or undefined if nothing is written.
  const cases = [
    ['just before a tenth', recordAt(10_099, 1_000), undefined],
    ['at a tenth', recordAt(10_100, 1_000), 11_100],
    ['a lifetime that has drifted by a millisecond', recordAt(10_000, 999), undefined],
    ['a process whose clock is behind', recordAt(9_500, 1_000), undefined],
    ['changed data', recordAt(10_001, 1_000, { a: 1 }), 11_001],
    ['changed data from a request that began long ago', recordAt(0, 1_000, { a: 1 }), 11_000],
    ['a changed setting of the cookie', recordAt(10_001, 1_000, {}, { path: '/a' }), 11_001],
    ['a longer lifetime', recordAt(10_000, 9_000), 19_000],
    ['a shorter lifetime', recordAt(10_000, 100), 10_100],
    ['no lifetime left', recordAt(10_000, 0), 10_000],
  ] as const
  for (const [name, input, endMs] of cases) t.equal(nextRecord(stored, input)?.endMs, endMs, name)
})

t.test('the expiry comes from the cookie or from the default, and is at most a year away', async (t) => {
  const cookies = [undefined, { expires: null, originalMaxAge: null }, { maxAge: 7 }, { expires: new Date(9) }, { maxAge: 1e12 }]
  t.strictSame(
    cookies.map((cookie) => recordOf('id', { cookie }, 5, 0).endMs),
    [5, 5, 7, 9, ttlMsMax],
  )
})

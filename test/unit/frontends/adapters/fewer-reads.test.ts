/**
 * Tests that sessions and rate limits give the same results when they write without reading first. Each `app` stands for a process,
 * and calls the real handlers of one store. `sent` lists the RPC methods that they have called.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { minimumLevel } from '../../../../lib/base/version.js'
import { kvOver } from '../../../../lib/features/kv/client.js'
import { kvHandlers } from '../../../../lib/features/kv/handlers.js'
import { HitCounts } from '../../../../lib/frontends/adapters/hit-counts.js'
import { KeySpace } from '../../../../lib/frontends/adapters/key-space.js'
import { RecentReads } from '../../../../lib/frontends/adapters/recent-reads.js'
import type { SessionRecord } from '../../../../lib/frontends/adapters/session-record.js'
import { StoredSessions } from '../../../../lib/frontends/adapters/sessions.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'

async function setUp(level = newestLevel) {
  const { store, clock, submit, log } = await openHarness()
  await submit(found, level)
  // The adapters compare a key's expiry with the real clock.
  clock.advance(Math.max(0, Date.now() - clock.wallMs()))
  const [handlers, sent] = [kvHandlers(store), [] as string[]]
  const call = async (method: 'kv.put', params: never, head: CallHead) => {
    sent.push(method)
    return await handlers[method](params, { ...head, namespace: 'default', principal: { role: 'app' } })
  }
  const app = () => kvOver({ call } as unknown as ControlCaller, clock, undefined)
  const limiter = (limit: number) => new HitCounts(new KeySpace(app(), 'hits/'), limit, 3_600_000)
  return { sent, log, limiter, sessions: () => new StoredSessions({ kv: app() }, {}) }
}

t.test('a hit is one call, and a client at its limit costs no further write', async (t) => {
  const { limiter, sent, log } = await setUp()
  const [a, b] = [limiter(2), limiter(2)]
  for (const each of [a, a, b]) await each.increment('client')
  t.same(sent, ['kv.count', 'kv.count', 'kv.count'])
  const entries = log.length
  for (const each of [a, b, a]) t.ok((await each.increment('client')).totalHits > 2)
  t.equal(log.length, entries)
})

t.test('processes that count at once never pass more than the limit', async (t) => {
  const { limiter } = await setUp()
  const apps = [limiter(10), limiter(10), limiter(10)]
  const hits = await Promise.all(apps.flatMap((app) => Array.from({ length: 7 }, () => app.increment('client'))))
  t.equal(hits.filter(({ totalHits }) => totalHits <= 10).length, 10)
  t.match(await apps[0]!.get('client'), { totalHits: 10 })
})

t.test('the counts equal those of a cluster at the last feature level, which reads before each write', async (t) => {
  const step = fc.tuple(fc.nat(1), fc.constantFrom(...([1, 1, 2, 3, 'decrement', 'reset', 'get'] as const)))
  const property = fc.asyncProperty(fc.nat(5), fc.array(step, { maxLength: 30, size: 'max' }), async (limit, steps) => {
    const seen: unknown[][] = []
    for (const level of [newestLevel, { op: 'cluster.level', level: minimumLevel } as const]) {
      const { limiter } = await setUp(level)
      const [apps, counts] = [[limiter(limit), limiter(limit)], [] as unknown[]]
      for (const [at, action] of steps) {
        const app = apps[at]!
        const calls = typeof action === 'number' ? Array.from({ length: action }, () => app.increment('c')) : [app[action]('c')]
        for (const call of calls) counts.push((await call)?.totalHits)
      }
      seen.push(counts)
    }
    return JSON.stringify(seen[0]) === JSON.stringify(seen[1])
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 200 }))
})

/** Two processes have read the same session. `change` saves as a request does that began with the session. */
async function withSession() {
  const { sessions, sent } = await setUp()
  const [a, b] = [sessions(), sessions()]
  await a.save('id', () => a.recordOf('id', { views: 0 }))
  await Promise.all([a.get('id'), b.get('id')])
  sent.length = 0
  const change = (app: StoredSessions, viewsOf: (stored: SessionRecord) => number) =>
    app.save('id', (stored) => stored && app.recordOf('id', { views: viewsOf(stored) }))
  return { a, b, sent, change }
}

t.test('a save after a read is one call, and still sees the change of another process', async (t) => {
  const { a, b, sent, change } = await withSession()
  await change(a, ({ data }) => Number(data.views) + 1)
  t.same(sent, ['kv.transaction'])
  await change(b, ({ data }) => Number(data.views) + 1)
  t.match(await a.get('id'), { data: { views: 2 } })
})

t.test('a save that equals an outdated read is still written', async (t) => {
  const { a, b, change } = await withSession()
  await change(a, () => 1)
  await change(b, () => 0)
  t.match(await a.get('id'), { data: { views: 0 } })
})

t.test('a destroyed session does not return through an earlier read', async (t) => {
  const { a, b, change } = await withSession()
  await a.destroy('id')
  t.same([await change(a, () => 1), await change(b, () => 1), await b.get('id')], [false, false, undefined])
})

t.test('recent reads are forgotten beyond a few megabytes', async (t) => {
  for (const [sizeBytes, countMax] of [
    [0, 8_192],
    [100_000, 42],
  ] as const) {
    const reads = new RecentReads<true>()
    const keys = Array.from({ length: 20_000 }, (_, at) => `key${at}`)
    for (const key of keys) reads.add(key, true, sizeBytes)
    const kept = keys.filter((key) => reads.take(key))
    t.ok(kept.length <= countMax && kept.includes('key19999'))
  }
})

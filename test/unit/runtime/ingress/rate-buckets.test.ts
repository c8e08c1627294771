/**
 * Tests a route's per-client rate limit. `take(client, nowMs)` returns 0 if the request may pass, and otherwise the milliseconds
 * to wait.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { clientOf, RateBuckets } from '../../../../lib/runtime/ingress/proxy/http/options/rate-buckets.js'

t.test('a client gets its burst, then its rate, and learns how long to wait', async (t) => {
  // Columns: requests per second, the burst size, the time of each request in ms, and the wait that each is given.
  for (const [requests, burst, times, waits] of [
    [1, 1, [0, 0, 999, 1_000], [0, 1_000, 1, 0]],
    [3, 3, [0, 0, 0, 0], [0, 0, 0, 333]],
    [10, 2, [0, 0, 0, 100, 100], [0, 0, 100, 0, 100]],
    [1, 2, [0, 90_000, 90_000, 90_000], [0, 0, 0, 1_000]],
  ] as const) {
    const buckets = new RateBuckets({ requests, periodMs: 1_000, burst })
    t.same(
      times.map((atMs) => Math.round(buckets.take('a', 3e10 + atMs))),
      waits,
    )
  }
})

t.test('each client is treated as by a token bucket of its own', async (t) => {
  const upTo = (max: number) => fc.integer({ min: 1, max })
  const limits = fc.record({ requests: upTo(9), periodMs: upTo(90_000), burst: upTo(5) })
  const visits = fc.array(fc.tuple(fc.constantFrom(...'abc'), fc.oneof(fc.nat(1), fc.nat(9_000))), { minLength: 60 })
  const holds = fc.property(limits, visits, (limit, all) => {
    // In whole numbers: a request costs `periodMs`, and each millisecond repays `requests`.
    const [buckets, debts] = [new RateBuckets(limit), new Map<string, number>()]
    let nowMs = 0
    return all.every(([client, afterMs]) => {
      nowMs += afterMs
      for (const [each, debt] of debts) debts.set(each, Math.max(0, debt - afterMs * limit.requests))
      const debt = (debts.get(client) ?? 0) + limit.periodMs
      const passes = debt <= limit.burst * limit.periodMs
      if (passes) debts.set(client, debt)
      return passes === (buckets.take(client, nowMs) === 0)
    })
  })
  await t.resolves(fc.assert(holds, { seed: 1 }))
})

t.test('a flood of clients does not overfill the table, reset a limited client or lock out a new one', async (t) => {
  const holds = fc.property(fc.array(fc.nat(2), { minLength: 100 }), (crowd) => {
    // The table holds at most 16 clients.
    const buckets = new RateBuckets({ requests: 1, periodMs: 60_000, burst: 1 }, 16)
    for (const atMs of [0, 0]) buckets.take('refused', atMs)
    const isFair = crowd.every((more, at) => {
      const [first] = Array.from({ length: 1 + more }, () => buckets.take(String(at), at))
      return first === 0 && buckets.size <= 16
    })
    return isFair && buckets.take('refused', 1_000) === 59_000 && buckets.take('late', 200_000) === 0 && buckets.size === 1
  })
  await t.resolves(fc.assert(holds, { seed: 1 }))
})

t.test('a client is an IPv4 address in any spelling, or an IPv6 /64', async (t) => {
  const clients = [
    ['192.0.2.1', '::ffff:192.0.2.1', '0:0:0:0:0:FFFF:c000:201', '64:ff9b::192.0.2.1'],
    ['192.0.2.2', '::ffff:c000:202'],
    ['2001:db8::', '2001:0DB8:0:0:1:2:3:4', '2001:db8::ffff:192.0.2.1'],
    ['2001:db8:0:1::1', '2001:db8::1:0:0:0:2'],
    ['fe80::1%eth0', 'fe80::2'],
    ['::192.0.2.1', '::1'],
    ['', 'unknown'],
  ]
  for (const same of clients) t.equal(new Set(same.map(clientOf)).size, 1, same.join(' '))
  t.equal(new Set(clients.flat().map(clientOf)).size, clients.length)
})

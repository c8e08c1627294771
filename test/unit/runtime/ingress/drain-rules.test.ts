/**
 * Tests which connections a stopping task waits for (draining), when a node counts as not serving, and the peer's watchdog for
 * its proxy process. `drainMs` is a service's own drain time, and an outage means that new clients are refused during the drain.
 */
import t from 'tap'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { watchProxy } from '../../../../lib/runtime/ingress/peer/watchdog.js'
import { closesStreams, waitsFor } from '../../../../lib/runtime/ingress/proxy/drain-rules.js'
import { notServingReasons } from '../../../../lib/runtime/ingress/proxy/serving.js'
import type { StartedProxy } from '../../../../lib/runtime/ingress/start-proxy.js'

t.test('whether a drain waits for a connection depends on its kind, its idle time and any outage', async (t) => {
  // With `drainMs`, a drain waits that long for any connection. Otherwise it waits up to 30 s, and an outage shortens it: TCP
  // that has been idle (`silentMs`) for 2 s is not awaited, and WebSockets and event streams are closed after 1 s (`closes`).
  for (const [drainMs, isOutage, elapsedMs, carries, silentMs, waits, closes] of [
    [undefined, false, 29_999, 'tcp', 60_000, true, false],
    [undefined, false, 30_000, 'http', 0, false, false],
    [undefined, true, 0, 'tcp', 2_000, false, false],
    [undefined, true, 29_999, 'tcp', 1_999, true, true],
    [undefined, true, 30_000, 'tcp', 0, false, true],
    [undefined, true, 1_000, 'http', 60_000, true, true],
    [60_000, true, 59_999, 'tcp', 60_000, true, false],
    [5_000, false, 5_000, 'http', 0, false, false],
    [0, true, 0, 'http', 0, false, false],
  ] as const) {
    const drain = { drainMs, isOutage, elapsedMs }
    t.same(
      [waitsFor(drain, carries, { silentMs, exchangeMs: Infinity }), closesStreams(drain)],
      [waits, closes],
      JSON.stringify([drain, carries, silentMs]),
    )
  }
})

t.test(
  'in an outage, pools and subscriptions get 3 s, and a transfer on a published port gets the full drain time',
  async (t) => {
    // `exchangeMs` is short for queries and responses, and keeps growing during a one-way transfer. A `session` is TCP from a task
    // or app that called the service by name.
    for (const [drainMs, isOutage, elapsedMs, carries, exchangeMs, waits] of [
      [undefined, true, 2_999, 'tcp', 10, true],
      [undefined, true, 3_000, 'tcp', 10, false],
      [undefined, true, 3_000, 'tcp', 3_000, false],
      [undefined, true, 29_999, 'tcp', 3_001, true],
      [undefined, true, 2_999, 'session', Infinity, true],
      [undefined, true, 3_000, 'session', Infinity, false],
      [undefined, false, 29_999, 'session', 10, true],
      [undefined, true, 29_999, 'http', 10, true],
      [undefined, false, 29_999, 'tcp', 10, true],
      [60_000, true, 59_999, 'tcp', 10, true],
    ] as const) {
      const drain = { drainMs, isOutage, elapsedMs }
      t.equal(waitsFor(drain, carries, { silentMs: 5, exchangeMs }), waits, JSON.stringify([drain, carries, exchangeMs]))
    }
  },
)

t.test('a node serves unless an HTTP port or every port has failed', async (t) => {
  const failed = { state: 'failed', why: 'taken', code: 'EADDRINUSE' } as const
  const open = { owner: 'published', status: { state: 'shared' } } as const
  // The arguments are the node's public ports, and the reason why it has no HTTP port, if so. With no reasons in the result, a
  // load balancer may send clients to the node.
  t.same(notServingReasons([], undefined), [])
  t.same(notServingReasons([], 'port 0'), ['port 0'])
  t.same(notServingReasons([open], 'port 0'), [])
  t.same(notServingReasons([open, { owner: 'published', status: failed }], undefined), [])
  t.same(notServingReasons([{ owner: 'published', status: failed }], undefined), ['taken'])
  t.same(notServingReasons([open, { owner: 'http', status: failed }], undefined), ['taken'])
})

t.test('the watchdog reports an unresponsive proxy, but not after the peer itself has stalled', async (t) => {
  const [clock, ended] = [new ManualClock(), Promise.withResolvers<string>()]
  let [response, hangReports] = [Promise.withResolvers<void>(), 0]
  const proxy = { call: (() => response.promise) as StartedProxy['call'], ended: ended.promise }
  watchProxy(proxy, clock, () => hangReports++)
  clock.advance(14_000)
  response.resolve()
  await response.promise
  response = Promise.withResolvers<void>()
  // Time passes without timers firing, as when the peer's process is suspended.
  clock.stall(600_000)
  clock.advance(10_000)
  t.equal(hangReports, 0)
  clock.advance(60_000)
  t.same([hangReports, clock.pending], [1, 0])
  watchProxy(proxy, clock, () => hangReports++)
  ended.resolve('exit code 0')
  await ended.promise
  t.equal(clock.pending, 0, 'an ended proxy leaves no timer')
})

t.test('a new proxy may start slowly, and then has the usual limit', async (t) => {
  const clock = new ManualClock()
  let [response, hangReports] = [Promise.withResolvers<void>(), 0]
  const proxy = { call: (() => response.promise) as StartedProxy['call'], ended: Promise.withResolvers<string>().promise }
  watchProxy(proxy, clock, () => hangReports++, undefined, { isStarting: true })
  clock.advance(100_000)
  t.equal(hangReports, 0)
  response.resolve()
  await response.promise
  response = Promise.withResolvers<void>()
  clock.advance(17_000)
  t.equal(hangReports, 1)
})

/**
 * Tests the boundary between an app and a peer that runs in a worker thread: how values, errors, events and streams cross the
 * message port, and what happens while the app's event loop is blocked.
 */
import { deepStrictEqual } from 'node:assert'
import { MessageChannel } from 'node:worker_threads'
import * as fc from 'fast-check'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { systemClock } from '../../../../lib/base/system.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { callClockOver } from '../../../../lib/peer/thread/call-clock.js'
import { ThreadChannel } from '../../../../lib/peer/thread/channel.js'
import { watchHangs } from '../../../../lib/peer/thread/hang-watch.js'
import { ThreadHost } from '../../../../lib/peer/thread/host.js'
import { HostedPeer } from '../../../../lib/peer/thread/hosted-peer.js'
import { ThreadOutbox } from '../../../../lib/peer/thread/outbox.js'
import type { ThreadNotice } from '../../../../lib/peer/thread/protocol.js'
import { RemoteCaller } from '../../../../lib/peer/thread/remote-caller.js'
import { packError, packThreadValue, unpackThreadValue } from '../../../../lib/peer/thread/values.js'

const roundTrip = (value: unknown): unknown => unpackThreadValue(structuredClone(packThreadValue(value)))

t.test('values keep their types across the port', async (t) => {
  const bytes = fc.uint8Array()
  const values = [
    fc.string(),
    fc.double(),
    fc.bigInt(),
    fc.constantFrom(null, undefined, 'buffer'),
    fc.date({ noInvalidDate: true }),
    bytes,
    bytes.map((each) => Buffer.from(each)),
  ]
  const anything = fc.anything({ values, key: fc.constantFrom('a', 'b', '__proto__', 'toString'), withMap: true, withSet: true })
  await t.resolves(
    fc.assert(
      fc.property(anything, (value) => deepStrictEqual(roundTrip(value), value)),
      { seed: 1, numRuns: 300 },
    ),
  )
})

t.test('an error keeps its class, code, detail, cause and stack', async (t) => {
  const cause = Object.assign(new TypeError('below'), { code: 'EIO' })
  const error = new SkeinError('ERR_SKEIN_INVALID_OPTION', 'above', { option: 'a', got: Buffer.from('b') }, { cause })
  const copy = roundTrip(error) as SkeinError
  t.doesNotThrow(() => deepStrictEqual([copy, copy.cause, copy.stack], [error, cause, error.stack]))
  Object.assign(cause, { error })
  t.throws(() => packThreadValue(error), { message: 'a value contains itself' })
  t.has(unpackThreadValue(packError(error)), { message: 'above' })
})

t.test('the queue of notices for a blocked app is bounded, and keeps the newest event', async (t) => {
  const [woken, got] = [Promise.withResolvers<void>(), [] as ThreadNotice[]]
  const outbox = new ThreadOutbox((notices) => woken.promise.then(() => void got.push(...notices)))
  for (let value = 1; value <= 30_000; value++) {
    outbox.push({ type: 'event', event: 'member', value })
    outbox.push({ type: 'log', level: 'debug', fields: {}, words: 'noise' })
  }
  woken.resolve()
  await outbox.sent
  t.equal(got.length, 10_002)
  t.has(got.slice(-2), [{ value: 30_000 }, { level: 'warn', fields: { dropped: 49_999 } }])
})

t.test('an app is reported as hanging when a ping gets no response for hangMs, and as running once it responds', async (t) => {
  const states: string[] = []
  let [tick, response, ticks] = [(): void => undefined, Promise.withResolvers<void>(), 0]
  const clock = { ...systemClock, every: (_: number, action: () => void) => (tick = action) }
  watchHangs({
    clock,
    hangMs: 60_000,
    ping: () => response.promise,
    ticks: () => ticks,
    changed: (state) => void states.push(state),
  })
  // Columns: the seconds until the app responds to a ping, and the states reported.
  for (const [seconds, expected] of [
    [60, []],
    [60, []],
    [61, ['hangs', 'runs']],
    [150, ['hangs', 'hangs', 'runs']],
  ] as const) {
    response = Promise.withResolvers<void>()
    for (let count = 0; count < seconds; count++) tick()
    response.resolve()
    await response.promise
    t.same(states.splice(0), expected)
  }
  for (let second = 1; second <= 100; second++) {
    // The app's event loop runs once in between.
    if (second === 50) ticks++
    tick()
  }
  t.same(states, [], 'two blocks in a row do not add up')
})

t.test('a peer that is elected while its app hangs transfers the leadership again', async (t) => {
  for (const hangReason of [undefined, 'it hangs']) {
    let handOvers = 0
    const [clock, ignore] = [new ManualClock(), () => undefined]
    const peer = new HostedPeer({ hangReason, urgent: ignore, serveCluster: ignore } as never)
    peer.attach({} as never, { clock, usableManager: { handOver: () => handOvers++ } } as never)
    // The peer is elected in term 2, loses the leadership, and is elected again in term 4.
    for (const term of [2, undefined, 4]) peer.leadsIn(term)
    clock.advance(5_000)
    t.equal(handOvers, hangReason === undefined ? 0 : 1)
  }
})

t.test('a call’s timeout excludes the time that the event loop was blocked, but still expires', async (t) => {
  const [timers, ended, firedAt] = [new ManualClock(), new AbortController(), [] as number[]]
  let tick = (): void => undefined
  const every = (_: number, action: () => void) => (tick = action)
  const clock = callClockOver({ ...systemClock, now: () => timers.now(), after: timers.after.bind(timers), every }, ended.signal)
  const beganMs = clock.now()
  const runTicks = (count: number, eachMs: number): void => {
    for (let loopTick = 0; loopTick < count; loopTick++) {
      timers.advance(eachMs)
      tick()
    }
  }
  const [, cancel] = [2_000, 2_100].map((ms) => clock.after(ms, () => firedAt.push(clock.now() - beganMs)))
  /** Each block of 15 s advances the call clock by only 150 ms. */
  runTicks(4, 15_000)
  t.same([clock.now() - beganMs, firedAt], [600, []])
  cancel?.()
  runTicks(20, 100)
  t.same(firedAt, [2_000])
  ended.abort()
  timers.advance(1_000)
  t.equal(clock.now() - beganMs, 3_600)
})

t.test('a continuous flow of messages does not starve the event loop', async (t) => {
  const { port1, port2 } = new MessageChannel()
  t.teardown(() => port1.close())
  const [done, order] = [Promise.withResolvers<void>(), [] as string[]]
  const send = (): void => port2.postMessage([['call', 1, undefined, 'work', 'none']])
  new ThreadChannel<{ work(): void }, object>(port1).serve({
    work() {
      if (order.push('work') > 4) return done.resolve()
      setImmediate(() => order.push('turn'))
      send()
    },
  })
  send()
  await done.promise
  t.same(order, ['work', 'turn', 'work', 'turn', 'work'])
})

t.test('a stream has a bounded read-ahead, keeps its order, and ends when its reader stops', async (t) => {
  const { port1, port2 } = new MessageChannel()
  t.teardown(() => port1.close())
  let lastId = 0
  const host = new ThreadHost({ ports: { calls: port2 } } as never)
  const caller = new RemoteCaller({ channel: new ThreadChannel(port1), nextId: () => ++lastId } as never)
  // Columns: an item's size in bytes, and how many such items the sender may be ahead of the reader.
  for (const [size, aheadMax] of [
    [1, 256],
    [300_000, 4],
  ] as const) {
    let [made, read, ahead, pumped] = [0, 0, 0, Promise.resolve()]
    async function* source() {
      for (;;) yield { at: made++, bytes: new Uint8Array(size) }
    }
    for await (const { at } of caller.read<{ at: number }>(
      undefined,
      (id, signal) => (pumped = host.pump(id, source(), signal)),
    )) {
      ahead = Math.max(ahead, made - read)
      if (at !== read++ || read > 3 * aheadMax) break
    }
    await pumped
    t.same([read, ahead], [3 * aheadMax + 1, aheadMax])
  }
})

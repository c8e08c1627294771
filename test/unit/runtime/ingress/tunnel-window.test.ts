/**
 * Tests flow control in the tunnels that carry many streams between two nodes' proxies. Each stream has a receive window that
 * adapts to the network path. Growth beyond the initial size comes out of a budget that the tunnel's streams share.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { EventQueue } from '../../../../lib/lab/sim/event-queue.js'
import { payloadBytesMax } from '../../../../lib/runtime/ingress/proxy/tunnel/frames.js'
import {
  budgetBytes,
  initialWindowBytes,
  ReceiveWindow,
  TunnelPath,
  windowBytesMax,
} from '../../../../lib/runtime/ingress/proxy/tunnel/window.js'

/** One direction of a tunnel in virtual time. Senders have endless data, in frames of random sizes. */
function simulate(seed: number, roundTripMs: number, megabits: number) {
  const [random, events, path] = [seededRandom(seed), new EventQueue<() => void>(), new TunnelPath()]
  const link = { megabits, busyUntilMs: 0 }
  path.addRoundTrip(roundTripMs)

  function open({ canGrow = true, stallsAtBytes = Number.POSITIVE_INFINITY } = {}) {
    const window = new ReceiveWindow(path, { canGrow })
    const stream = { window, stallsAtBytes, readBytes: 0, unreadBytes: 0, read }
    let creditBytes = 0
    function send(moreBytes: number): void {
      assert(Number.isInteger(moreBytes) && moreBytes >= 0 && path.freeBytes >= 0)
      for (creditBytes += moreBytes; creditBytes > 0;) {
        const bytes = Math.ceil(random() * payloadBytesMax)
        creditBytes -= bytes
        link.busyUntilMs = Math.max(link.busyUntilMs, events.now) + (8 * bytes) / (1_000 * link.megabits)
        events.after(link.busyUntilMs - events.now + roundTripMs / 2, () => {
          window.receive(bytes)
          stream.unreadBytes += bytes
          read()
        })
      }
    }
    function read(): void {
      if (stream.readBytes >= stream.stallsAtBytes) return
      stream.readBytes += stream.unreadBytes
      stream.unreadBytes = 0
      if (!window.isCreditDue) return
      const credit = window.takeCredit(events.now)
      events.after(roundTripMs / 2, () => send(credit))
    }
    send(initialWindowBytes)
    return stream
  }

  function advance(forMs: number): void {
    const end = (): void => {}
    events.after(forMs, end)
    for (let action = events.next(); action !== end; action = events.next()) action?.()
  }

  function megabitsOf(stream: { readonly readBytes: number }): number {
    advance(2_000)
    const before = stream.readBytes
    advance(1_000)
    return (8 * (stream.readBytes - before)) / 1e6
  }

  return { random, path, link, open, pass: advance, megabitsOf, queuedMs: () => link.busyUntilMs - events.now }
}

t.test('a stream reaches 75% of the possible rate without building a long queue', async (t) => {
  const random = seededRandom(1)
  for (let seed = 1; seed <= 40; seed++) {
    const [roundTripMs, megabits] = [100 ** random(), 20 * 100 ** random()]
    const { open, megabitsOf, queuedMs } = simulate(seed, roundTripMs, megabits)
    const possible = Math.min(megabits, (8 * windowBytesMax) / (1_000 * roundTripMs))
    t.ok(megabitsOf(open()) > 0.75 * possible, `seed ${seed}: rate`)
    const initialMs = (8 * (initialWindowBytes + payloadBytesMax)) / (1_000 * megabits)
    t.ok(queuedMs() < Math.max(initialMs, roundTripMs + 6), `seed ${seed}: queue`)
  }
})

t.test('a window shrinks when its path slows down', async (t) => {
  const { open, pass, link, path } = simulate(1, 20, 2_000)
  open()
  pass(1_000)
  t.equal(budgetBytes - path.freeBytes, windowBytesMax - initialWindowBytes)
  link.megabits = 10
  pass(30_000)
  t.equal(path.freeBytes, budgetBytes)
})

t.test('a thousand stalled readers stay within the budget, and hold up no other stream', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { open, pass, path, random, megabitsOf } = simulate(seed, 20, 2_000)
    const stalled = Array.from({ length: 1_000 }, () => {
      pass(400 * random())
      return open({ stallsAtBytes: 2 * windowBytesMax * random() })
    })
    const fixed = simulate(seed, 20, 2_000)
    const other = open()
    t.ok(megabitsOf(other) > 0.9 * fixed.megabitsOf(fixed.open({ canGrow: false })))
    t.equal(fixed.path.freeBytes, budgetBytes)
    t.ok(path.freeBytes < budgetBytes / 100, 'the readers have used up the budget')
    const excess = stalled.map(({ unreadBytes }) => Math.max(0, unreadBytes - initialWindowBytes - payloadBytesMax))
    t.ok(excess.reduce((sum, each) => sum + each) <= budgetBytes)

    const resumed = stalled.pop()!
    for (const { window } of stalled) window.close()
    resumed.stallsAtBytes = Number.POSITIVE_INFINITY
    resumed.read()
    t.ok(megabitsOf(resumed) > 400, 'closed streams return their share')
    for (const { window } of [resumed, other]) window.close()
    t.equal(path.freeBytes, budgetBytes)
  }
})

t.test('the round-trip time is that of the fastest of the last four pings', async (t) => {
  const path = new TunnelPath()
  const seen = [30, 5, 40, 41, 42, 43].map((ms) => {
    path.addRoundTrip(ms)
    return path.roundTripMs
  })
  t.same(seen, [30, 5, 5, 5, 5, 40])
  t.notOk(path.needsSamples)
})

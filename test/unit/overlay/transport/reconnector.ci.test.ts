/**
 * Tests `Reconnector`, which keeps reconnecting to one peer, using exponential backoff with jitter. Its `missed` callback reports
 * a failed attempt. In the fixture, `pass` advances the clock, `drop` breaks the link, and `times` lists when each attempt began.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { resolveLinkOptions } from '../../../../lib/overlay/transport/options.js'
import { Reconnector } from '../../../../lib/overlay/transport/reconnector.js'

const settled = () => new Promise((resolve) => setImmediate(resolve))

/** A reconnector against a network in which dialling fails with `error`, or brings the link up when there is none. */
function setUp(error: () => SkeinError | undefined, random = () => 1) {
  const clock = new ManualClock()
  const dials: { readonly atMs: number; readonly address: string }[] = []
  const state = { up: false }
  // With maximum jitter the pauses are 100, 200, 400, … up to 1,000 ms.
  const options = resolveLinkOptions({ clock, random, redial: { firstMs: 100, maxMs: 1000 } })
  const reconnector: Reconnector = new Reconnector('a:1', {
    options,
    dial: async (address) => {
      dials.push({ atMs: clock.now(), address })
      const failure = error()
      if (failure !== undefined) throw failure
      state.up = true
      reconnector.linkUp()
    },
    isUp: () => state.up,
    missed: () => undefined,
  })
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 50) {
      await settled()
      clock.advance(50)
    }
    await settled()
  }
  const drop = () => {
    state.up = false
    reconnector.linkDown()
  }
  return { clock, reconnector, dials, pass, drop, times: () => dials.map(({ atMs }) => atMs) }
}

const refused = new SkeinError('ERR_SKEIN_UNREACHABLE', 'nobody', { address: 'a:1' })

t.test('the backoff doubles up to its maximum', async (t) => {
  const { reconnector, pass, times, clock } = setUp(() => refused)
  reconnector.start()
  await pass(4000)
  t.strictSame(times(), [0, 100, 300, 700, 1500, 2500, 3500])
  reconnector.stop()
  t.equal(clock.pending, 0)
})

t.test('the backoff has jitter, so that peers do not all reconnect at once', async (t) => {
  const dialled = await Promise.all(
    [0, 1].map(async (chance) => {
      const { reconnector, pass, times } = setUp(
        () => refused,
        () => chance,
      )
      reconnector.start()
      await pass(1400)
      reconnector.stop()
      return times()
    }),
  )
  t.strictSame(dialled, [
    [0, 50, 150, 350, 750, 1250],
    [0, 100, 300, 700],
  ])
})

t.test('a refusal that only an operator can resolve is retried at the maximum backoff', async (t) => {
  const { reconnector, pass, times } = setUp(() => new SkeinError('ERR_SKEIN_REMOVED', 'removed', { node: 'x' }))
  reconnector.start()
  await pass(2500)
  t.strictSame(times(), [0, 1000, 2000])
  reconnector.stop()
})

t.test('nothing is dialled while the link is up, and only a long-lived link resets the backoff', async (t) => {
  let error: SkeinError | undefined = refused
  const { reconnector, pass, times, drop } = setUp(() => error)
  reconnector.start()
  await pass(1000)
  error = undefined
  await pass(5000)
  t.equal(times().at(-1), 1500)
  drop()
  await pass(200)
  t.equal(times().at(-1), 6100, 'a long-lived link resets the backoff to 100 ms')
  drop()
  await pass(150)
  t.equal(times().at(-1), 6100, 'after a short link the pauses go on growing')
  await pass(50)
  t.equal(times().at(-1), 6400)
  reconnector.stop()
})

t.test('a new address is dialled at once', async (t) => {
  const { reconnector, pass, dials } = setUp(() => refused)
  reconnector.start()
  await pass(2000)
  reconnector.move('b:2')
  await pass(50)
  t.equal(dials.at(-1)?.address, 'b:2')
  reconnector.stop()
})

t.test('a new address aborts the dial to the old address without reporting a failure', async (t) => {
  const clock = new ManualClock()
  const options = resolveLinkOptions({ clock, random: () => 1 })
  const dialled: string[] = []
  const missed: string[] = []
  let isUp = false
  const reconnector = new Reconnector('silent:1', {
    options,
    dial: async (address, signal) => {
      dialled.push(address)
      if (address === 'silent:1') await new Promise((_, reject) => signal.addEventListener('abort', reject, { once: true }))
      isUp = true
    },
    isUp: () => isUp,
    missed: (address) => missed.push(address),
  })
  reconnector.start()
  await settled()
  reconnector.move('here:2')
  await settled()
  clock.advance(0)
  await settled()
  t.same(dialled, ['silent:1', 'here:2'])
  t.same(missed, [])
  reconnector.stop()
  t.equal(clock.pending, 0)
})

t.test('a refusal for an unknown root is retried at the maximum backoff, and one for a retired root sooner', async (t) => {
  for (const [reason, times] of [
    ['unknown-root', [0, 1000, 2000]],
    ['retired-root', [0, 100, 300, 700, 1500]],
  ] as const) {
    const { reconnector, pass, times: seen } = setUp(() => new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', 'no', { reason }))
    reconnector.start()
    await pass(2000)
    reconnector.stop()
    t.strictSame(seen(), times, reason)
  }
})

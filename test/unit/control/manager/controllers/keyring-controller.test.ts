/** Tests when the leader rotates the keyring, the shared keys that protect datagrams between nodes. */
import t from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { keyringController } from '../../../../../lib/control/manager/controllers/keyring-controller.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import { rotationPeriodMs } from '../../../../../lib/model/nodes/keyring.js'
import type { Store } from '../../../../../lib/protocol/store/store.js'

type StoreListener = Parameters<Store['onChange']>[0]

/** A controller with a fake record of when rotation is due. `state.failures` makes that many rotations fail. */
function setUp() {
  const clock = new ManualClock()
  const rotations: number[] = []
  const followers = new Set<StoreListener>()
  const state = { dueAtMs: 0, failures: 0, isFounded: true }
  const rotator = {
    get rotationDueInMs() {
      return Math.max(0, state.dueAtMs - clock.now())
    },
    rotateKeyring: async () => {
      if (state.failures-- > 0) throw new Error('no quorum')
      rotations.push(clock.now())
      state.dueAtMs = clock.now() + rotationPeriodMs
    },
  }
  const store = {
    view: () => ({ cluster: state.isFounded ? {} : undefined }) as unknown as ReturnType<Store['view']>,
    onChange: (follow: StoreListener) => {
      followers.add(follow)
      return () => followers.delete(follow)
    },
  }
  const controller = keyringController({ store: store as unknown as Store, clock, logger: silentLogger }, rotator)
  const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms)
    await tick()
  }
  const changed = async (): Promise<void> => {
    for (const follow of followers) follow([], 1)
    await tick()
  }
  return { clock, rotations, state, controller, pass, changed, tick, followers }
}

t.test('a leader makes the first keys at once, and the next every twelve hours', async (t) => {
  const { controller, rotations, pass, tick, clock, followers } = setUp()
  controller.start()
  await tick()
  t.same(rotations, [0])
  await pass(rotationPeriodMs - 1)
  t.same(rotations, [0])
  await pass(1)
  t.same(rotations, [0, rotationPeriodMs])
  await controller.stop()
  t.equal(clock.pending, 0)
  t.equal(followers.size, 0)
})

t.test('setting the wall clock back does not postpone a rotation', async (t) => {
  const { controller, rotations, pass, tick, state, clock, changed } = setUp()
  state.dueAtMs = rotationPeriodMs
  controller.start()
  await tick()
  // From now on the record reports 30 s remaining at every check, as if the wall clock kept being set back.
  Object.defineProperty(state, 'dueAtMs', { get: () => clock.now() + 30_000, set: () => undefined, configurable: true })
  await changed()
  for (let passed = 0; passed < 29_000; passed += 1_000) {
    await pass(1_000)
    await changed()
  }
  t.same(rotations, [])
  await pass(1_000)
  t.equal(rotations.length, 1)
  await controller.stop()
})

t.test('a new leader keeps the existing keys, and waits if there is no cluster record', async (t) => {
  const { controller, rotations, state, pass, changed, tick } = setUp()
  Object.assign(state, { isFounded: false, dueAtMs: 5_000 })
  controller.start()
  await tick()
  state.isFounded = true
  await changed()
  t.same(rotations, [])
  await pass(5_000)
  t.same(rotations, [5_000])
  await controller.stop()
})

t.test('a failed rotation is retried until it succeeds, and is not repeated after that', async (t) => {
  const { controller, rotations, state, pass, changed, tick } = setUp()
  state.failures = 2
  controller.start()
  await tick()
  await pass(5_000)
  t.same(rotations, [])
  await pass(5_000)
  t.equal(rotations.length, 1)
  await changed()
  await pass(60_000)
  t.equal(rotations.length, 1)
  await controller.stop()
})

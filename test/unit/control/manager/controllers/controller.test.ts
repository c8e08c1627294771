/**
 * Tests the reconcile loop shared by the leader's controllers. A round is one reconcile pass. `wakeOn` selects the store changes
 * that trigger one, after a delay of `gatherMs`. A round may return the longest wait until the next (`againMs`) or a fixed one
 * (`restMs`), and may `spawn` background jobs. `health.lastingError` is set once failures have lasted 30 s.
 */
import t from 'tap'
import { SkeinError } from '../../../../../lib/base/errors.js'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { type ControllerSpec, controllerLoop } from '../../../../../lib/control/manager/controllers/controller.js'
import { ControllerGroup } from '../../../../../lib/control/manager/controllers/group.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'
import type { ChangeListener } from '../../../../../lib/protocol/store/store.js'
import type { RecordChange } from '../../../../../lib/protocol/store/watch/changes.js'

/**
 * `rounds` collects the start of each round, in seconds. `change(...kinds)` signals a store change, or an installed Raft snapshot
 * if there are no kinds. `pass(seconds)` advances the clock.
 */
function setUp() {
  const [clock, listeners] = [new ManualClock(), new Set<ChangeListener>()]
  const onChange = (listener: ChangeListener) => listeners.add(listener) && (() => listeners.delete(listener))
  const deps = { clock, logger: silentLogger, store: { view: () => ({}), onChange } as never }
  const tick = () => new Promise((resolve) => setImmediate(resolve))
  const rounds: number[] = []
  return {
    deps,
    clock,
    listeners,
    rounds,
    start(spec: Partial<ControllerSpec>) {
      const round: ControllerSpec['round'] = (input) => {
        rounds.push(clock.now() / 1_000)
        return spec.round?.(input)
      }
      const loop = controllerLoop(deps, { name: 'test', wakeOn: ['node'], ...spec, round })
      loop.start()
      return loop
    },
    async change(...kinds: RecordChange['kind'][]) {
      for (const listener of listeners)
        listener(
          kinds.map((kind) => ({ kind }) as RecordChange),
          1,
        )
      await tick()
    },
    async pass(seconds: number) {
      await tick()
      for (let second = 0; second < seconds; second++) {
        clock.advance(1_000)
        await tick()
      }
    },
  }
}

function fail(): never {
  throw new TypeError('broken')
}

t.test('rounds follow the start, wanted changes and snapshots, each after gatherMs', async (t) => {
  const { start, change, pass, rounds } = setUp()
  start({ gatherMs: 2_000 })
  for (const kinds of [['kv'], ['kv'], ['kv'], ['node'], ['node'], [], ['kv'], ['kv']] as const) {
    await change(...kinds)
    await pass(1)
  }
  t.same(rounds, [2, 5, 7])
})

t.test('a change shortens againMs, but not restMs', async (t) => {
  for (const [next, expected] of [
    [{ againMs: 3_000 }, [0, 1, 4]],
    [{ restMs: 3_000 }, [0, 3]],
  ] as const) {
    const { start, change, pass, rounds } = setUp()
    start({ round: () => next })
    await pass(1)
    await change('node')
    await pass(3)
    t.same(rounds, expected)
  }
})

t.test('changes during a round cause one more, after its end', async (t) => {
  const [{ start, change, pass, rounds }, end] = [setUp(), Promise.withResolvers<void>()]
  start({ round: () => end.promise })
  await change('node')
  await change('node')
  await pass(2)
  end.resolve()
  await pass(2)
  t.same(rounds, [0, 2])
})

t.test('only one job runs per key, and stop waits for it and leaves no timer or listener', async (t) => {
  const [{ start, pass, clock, listeners }, end] = [setUp(), Promise.withResolvers<void>()]
  const log: string[] = []
  const loop = start({
    round({ spawn, signal }) {
      spawn('key', () => end.promise.then(() => log.push(`aborted: ${signal.aborted}`)))
      return { againMs: 1_000 }
    },
  })
  await pass(3)
  void loop.stop().then(() => log.push('stopped'))
  await pass(0)
  end.resolve()
  await pass(0)
  t.same([log, clock.pending, listeners.size], [['aborted: true', 'stopped'], 0, 0])
})

const faults: Record<string, ControllerSpec['round']> = {
  'a round that throws': fail,
  'a round that rejects': async () => fail(),
  'a job that throws': ({ spawn }) => spawn('key', fail),
}
for (const [name, fault] of Object.entries(faults))
  t.test(`${name} backs off, and is reported from 30 s until its success`, async (t) => {
    const { start, pass, rounds } = setUp()
    let round = fault
    const { health } = start({ round: (input) => round(input) })
    await pass(31)
    t.equal(health.lastingError, undefined)
    await pass(31)
    t.same([rounds, health.lastingError], [[0, 1, 2, 4, 8, 16, 32, 62], 'broken'])
    round = ({ spawn }) => spawn('key', async () => undefined)
    await pass(30)
    t.same([health.isWell, health.lastingError], [true, undefined])
  })

t.test('a lost quorum or an unresponsive node is retried without backoff, and never reported', async (t) => {
  for (const code of ['ERR_SKEIN_NO_QUORUM', 'ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_TIMEOUT'] as const) {
    const { start, pass, rounds } = setUp()
    const { health } = start({ round: () => Promise.reject(new SkeinError(code, 'away', {} as never)) })
    await pass(60)
    t.same([rounds.length, health.isWell, health.lastingError], [61, false, undefined])
  }
})

t.test('an error from wakeOn does not reach the store, and the round still runs', async (t) => {
  const { start, change, pass, rounds } = setUp()
  start({ wakeOn: fail })
  await change('kv')
  await pass(5)
  t.same(rounds, [0, 1])
})

t.test('a controller that cannot be made or started stops no other, and is tried again', async (t) => {
  const { deps, pass, listeners } = setUp()
  const ran: string[] = []
  let isBroken = true
  const named = (name: string, more?: Partial<ControllerSpec>) =>
    controllerLoop(deps, { name, wakeOn: [], round: () => void ran.push(name), ...more })
  const group = new ControllerGroup(deps, [
    () => named('start', { subscribe: () => (isBroken ? fail() : []) }),
    () => (isBroken ? fail() : named('making')),
    () => named('good'),
  ])
  const errors = () => group.healths().flatMap(({ lastingError }) => lastingError ?? [])
  group.start()
  await pass(40)
  t.same([ran, errors()], [['good'], ['start: broken']])
  isBroken = false
  await pass(30)
  t.same([ran, errors()], [['good', 'start', 'making'], []])
  await group.stop()
  t.equal(listeners.size, 0)
})

/**
 * Tests what happens to the tasks of a worker that is cut off, marked down after 30 s, and then returns. The real store,
 * dispatcher (worker sessions), reconciler (task planning) and worker agents run on one manual clock. `FakeDriver` only pretends
 * to run tasks.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import { Dispatcher } from '../../../../lib/control/dispatcher/index.js'
import { Reconciler } from '../../../../lib/control/orchestrator/index.js'
import { sharedStorage } from '../../../../lib/peer/directory/shared-storage.js'
import { Agent } from '../../../../lib/runtime/agent/index.js'
import { found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'
import { FakeDriver } from '../../runtime/agent/fakes.js'

const a = 'node00000001'
const b = 'node00000002'

async function setUp(t: { teardown(action: () => unknown): void }) {
  const { store, clock, submit } = await openHarness()
  await submit(found, newestLevel)
  const dispatcher = new Dispatcher({
    store,
    clock,
    random: seededRandom(1),
    settings: () => ({ heartbeatMs: 1_000, graceFactor: 3, pauseToleranceMs: 30_000 }),
    managers: () => [],
  })
  const reconciler = new Reconciler({
    view: () => store.view(),
    time: store.time,
    onChange: (listener) => store.onChange(listener),
    submit: (ops) => store.submit(ops, { by: 'leader' }),
    clock,
  })
  dispatcher.start()
  reconciler.start()
  t.teardown(async () => {
    await reconciler.stop()
    await dispatcher.stop()
  })

  const pass = async (ms: number): Promise<void> => {
    for (let passedMs = 0; passedMs < ms; passedMs += 100) {
      clock.advance(100)
      for (let tick = 0; tick < 8; tick++) await new Promise(setImmediate)
    }
  }

  /** A worker whose connection to the leader can be cut. */
  const worker = async (id: string, storage = new MemoryStorage()) => {
    if (store.view().node(id) === undefined) await submit(...node(id))
    const driver = new FakeDriver()
    let connection = new AbortController()
    let healed = Promise.withResolvers<void>()
    healed.resolve()
    const agent = new Agent({
      node: id,
      description: async () => ({
        hostname: id,
        os: 'linux',
        arch: 'x64',
        pid: 1,
        resources: { cpuNanos: 2e9, memoryBytes: 2 ** 30 },
        drivers: ['fake'],
      }),
      address: () => `${id}:1`,
      drivers: [driver],
      storage: sharedStorage(storage),
      clock,
      random: seededRandom(2),
      connect: async () => {
        await healed.promise
        return { api: dispatcher, closed: connection.signal }
      },
    })
    await agent.start()
    return {
      agent,
      driver,
      storage,
      starts: () => driver.calls.filter((call) => call.startsWith('start ')),
      cut: () => {
        healed = Promise.withResolvers<void>()
        connection.abort()
        connection = new AbortController()
      },
      heal: () => healed.resolve(),
      stop: async () => {
        const stopped = agent.stop()
        await pass(2_000)
        await stopped
      },
    }
  }
  const serve = async (replicas: number): Promise<void> => {
    const task = { driver: 'fake', command: ['x'] }
    await submit({ op: 'service.create', id: 'service00001', spec: { name: 'web', mode: { replicas }, task } })
    await pass(2_000)
  }
  // One line for each task: `replica.attempt`, its desired state, its last reported state, and its node.
  const picture = (): string[] =>
    [...store.view().tasks()].map(
      ({ slot, generation, desired, observed, node }) => `${slot}.${generation} ${desired} ${observed} ${node ?? '-'}`,
    )
  return { worker, pass, serve, picture, submit, state: (id: string) => store.view().node(id)?.state }
}

t.test('a returning worker keeps its task if the task was not replaced', async (t) => {
  const { worker, pass, serve, picture, state } = await setUp(t)
  const one = await worker(a)
  await serve(1)
  t.same(picture(), [`1.1 running running ${a}`])
  one.cut()
  await pass(35_000)
  t.equal(state(a), 'down')
  t.same(picture(), [`1.1 running running ${a}`, '1.2 running pending -'])
  one.heal()
  await pass(5_000)
  t.equal(state(a), 'ready')
  t.same(picture(), [`1.1 running running ${a}`])
  t.equal(one.starts().length, 1)
  t.equal(one.driver.running.size, 1, 'and it never stopped')
  await one.stop()
})

t.test('a returning worker stops its task if a replacement runs', async (t) => {
  const { worker, pass, serve, picture } = await setUp(t)
  const one = await worker(a)
  await serve(1)
  const two = await worker(b)
  one.cut()
  await pass(35_000)
  t.match(picture(), [`1.1 shutdown running ${a}`, `1.2 running running ${b}`])
  t.equal(one.driver.running.size, 1, 'the isolated one runs on meanwhile')
  one.heal()
  await pass(5_000)
  t.match(picture(), [`1.1 shutdown shutdown ${a}`, `1.2 running running ${b}`])
  t.equal(one.driver.running.size, 0)
  t.equal(two.driver.running.size, 1)
  await one.stop()
  await two.stop()
})

t.test('a task that died with its worker does not count as running when the worker restarts', async (t) => {
  const { worker, pass, serve, picture, submit } = await setUp(t)
  const one = await worker(a)
  await serve(1)
  one.cut()
  await pass(100) // from now on the worker cannot report the end of its task
  await one.stop()
  await pass(35_000)
  t.same(picture(), [`1.1 running running ${a}`, '1.2 running pending -'])
  const again = await worker(a, one.storage)
  await pass(500)
  t.match(picture()[0], '1.1 shutdown shutdown')
  await pass(5_000)
  t.match(picture()[1], `1.2 running running ${a}`)
  t.same(again.starts(), ['start service00001.1.2'], 'only the replacement is started')
  await submit({ op: 'service.remove', id: 'service00001' })
  await pass(1_000)
  await again.stop()
})

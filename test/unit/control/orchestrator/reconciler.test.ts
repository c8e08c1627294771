/**
 * Tests the `Reconciler`, the leader's loop that runs the planners and submits their operations as Raft commands. A planner is a
 * pure function that compares the store's tables with the desired state; each calls `view` once per pass. `caughtUp` resolves
 * once the leader has applied all earlier log entries. `BenchCluster` provides the tables, and helpers that add nodes and
 * services.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { Reconciler } from '../../../../lib/control/orchestrator/index.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'
import { summaryOf } from '../../../../lib/scheduler/index.js'
import { BenchCluster } from './bench-cluster.js'
import { VirtualClock } from './virtual-clock.js'

/** A reconciler over real tables. Its commands are applied unless the test sets `onSubmit`. */
class ReconcilerHarness {
  readonly cluster = new BenchCluster()
  readonly clock = new VirtualClock()
  readonly submitted: (readonly Op[])[] = []
  readonly log: string[] = []
  readonly #listeners = new Set<() => void>()
  /** When set, called instead of applying. */
  onSubmit: ((ops: readonly Op[]) => Promise<unknown>) | undefined
  view: () => StoreView = () => this.cluster.tables
  caughtUp: () => Promise<void> = async () => undefined
  readonly reconciler = new Reconciler({
    view: () => this.view(),
    onChange: (listener) => {
      this.#listeners.add(listener)
      return () => this.#listeners.delete(listener)
    },
    submit: async (ops) => {
      this.submitted.push(ops)
      if (this.onSubmit !== undefined) return await this.onSubmit(ops)
      this.apply(...ops)
      return { ok: true, version: 1 }
    },
    caughtUp: () => this.caughtUp(),
    clock: this.clock,
    time: { now: () => this.clock.wallMs() },
    logger: (message) => this.log.push(message),
  })

  get listeners(): number {
    return this.#listeners.size
  }

  apply(...ops: readonly Op[]): void {
    this.cluster.nowMs = this.clock.wallMs()
    this.cluster.apply(...ops)
    this.changed()
  }

  changed(): void {
    for (const listener of this.#listeners) listener()
  }

  async start(): Promise<this> {
    this.reconciler.start()
    await this.clock.advance(1)
    return this
  }
}

t.test('nothing is planned until the leader has caught up, even if catching up needs retries', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(2)
  const requests: PromiseWithResolvers<void>[] = []
  bench.caughtUp = () => {
    const one = Promise.withResolvers<void>()
    requests.push(one)
    return one.promise
  }
  bench.cluster.service('web', { replicas: 1 })
  await bench.start()
  requests[0]?.reject(new Error('no quorum'))
  await bench.clock.advance(1_000)
  t.same([bench.submitted.length, requests.length, bench.log], [0, 2, ['no quorum']])
  // The previous leader's commands are applied only now.
  bench.apply({ op: 'tasks.create', service: 'web000000000', specVersion: 1, slotFrom: 1, slotTo: 1, desired: 'running' })
  requests[1]?.resolve()
  await bench.clock.advance(1_000)
  t.same(
    bench.cluster.tasks('web000000000').map(({ generation }) => generation),
    [1],
  )
  t.equal(requests.length, 2, 'it does not catch up again after a success')
  await bench.reconciler.stop()
})

t.test('a reconciler that is stopped before it has caught up ends, and has planned nothing', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(1)
  bench.cluster.service('web')
  bench.caughtUp = () => Promise.withResolvers<void>().promise
  await bench.start()
  await bench.reconciler.stop()
  t.equal(bench.submitted.length, 0)
  t.equal(await bench.reconciler.ended, undefined)
})

t.test('the reconciler creates and places a service’s tasks, then sleeps', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(3)
  const web = bench.cluster.service('web', { replicas: 3 })
  await bench.start()
  await bench.clock.advance(10)
  t.same(
    bench.cluster.tasks(web).map(({ observed }) => observed),
    ['assigned', 'assigned', 'assigned'],
  )
  const commands = bench.submitted.length
  t.equal(commands, 2, 'one command to create, one to assign')
  await bench.clock.advance(300_000)
  t.equal(bench.submitted.length, commands)
  t.equal(bench.clock.timers, 1, 'one alarm is set')
  await bench.reconciler.stop()
})

t.test('an idle reconciler plans once a minute', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(3)
  bench.cluster.service('web', { replicas: 3 })
  await bench.start()
  await bench.clock.advance(10_000)
  let planners = 0
  bench.view = () => {
    planners++
    return bench.cluster.tables
  }
  await bench.clock.advance(10 * 60_000)
  t.equal(planners, 10 * 9, 'nine planners each time')
  await bench.reconciler.stop()
})

t.test('a burst of changes wakes the reconciler once', async (t) => {
  const bench = await new ReconcilerHarness().start()
  await bench.clock.advance(10)
  let passes = 0
  bench.view = () => {
    passes++
    return bench.cluster.tables
  }
  for (let n = 0; n < 100; n++) bench.changed()
  await bench.clock.advance(10)
  t.equal(passes, 9, 'nine planners, one pass')
  await bench.reconciler.stop()
})

t.test('the reconciler wakes when a delay ends', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(1)
  const web = bench.cluster.service('web', { restart: { delayMs: 5_000 } })
  await bench.start()
  await bench.clock.advance(10)
  const [task] = bench.cluster.tasks(web) as [Task]
  bench.apply({ op: 'tasks.observe', updates: [{ task: task.handle, state: 'failed', message: 'exit code 1' }] })
  await bench.clock.advance(4_990)
  // During the restart delay, the replacement's desired state is `ready`: it may prepare but not start.
  t.equal(bench.cluster.meantToRun(web)[0]?.desired, 'ready')
  await bench.clock.advance(20)
  t.equal(bench.cluster.meantToRun(web)[0]?.desired, 'running')
  await bench.reconciler.stop()
})

t.test('one command is under way at a time', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(1)
  for (const name of ['a', 'b', 'c']) bench.cluster.service(name, { replicas: 4_000 })
  let open: PromiseWithResolvers<unknown> | undefined
  bench.onSubmit = (ops) => {
    t.equal(open, undefined, 'the one before was answered')
    const response = Promise.withResolvers<unknown>()
    open = response
    t.ok(ops.length > 0)
    return response.promise
  }
  await bench.start()
  for (let commands = 1; commands <= 3; commands++) {
    await bench.clock.advance(1_000)
    t.equal(bench.submitted.length, commands)
    const response = open as unknown as PromiseWithResolvers<unknown>
    bench.cluster.apply(...(bench.submitted.at(-1) ?? []))
    open = undefined
    response.resolve({ ok: true })
    await bench.clock.advance(0)
  }
  await bench.reconciler.stop()
})

for (const [name, fail] of [
  ['a command that fails', () => Promise.reject(new Error('no quorum'))],
  ['a command that is refused', () => Promise.resolve({ ok: false, code: 'ERR_SKEIN_NOT_FOUND', message: 'no quorum' })],
] as const) {
  t.test(`after ${name} the reconciler backs off and plans again`, async (t) => {
    const bench = new ReconcilerHarness()
    bench.cluster.nodes(1)
    const web = bench.cluster.service('web')
    bench.onSubmit = fail
    await bench.start()
    t.equal(bench.submitted.length, 1)
    bench.changed()
    await bench.clock.advance(90)
    t.equal(bench.submitted.length, 1, 'a change does not shorten the wait')
    await bench.clock.advance(10_000)
    const tries = bench.submitted.length
    t.ok(tries > 4 && tries < 12, `${tries} tries in 10 s`)
    t.match(bench.log[0], /no quorum/)
    bench.onSubmit = undefined
    await bench.clock.advance(5_000)
    t.equal(bench.cluster.tasks(web).length, 1)
    await bench.reconciler.stop()
  })
}

t.test('after stop nothing runs, fires or listens, even with a command under way', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(1)
  bench.cluster.service('web')
  bench.onSubmit = () => new Promise(() => undefined)
  await bench.start()
  t.equal(bench.submitted.length, 1)
  await bench.reconciler.stop()
  await bench.reconciler.stop()
  t.equal(await bench.reconciler.ended, undefined)
  t.equal(bench.listeners, 0)
  t.equal(bench.clock.timers, 0)
  bench.changed()
  await bench.clock.advance(600_000)
  t.equal(bench.submitted.length, 1)
})

t.test('the reconciler can be stopped while asleep or before it starts', async (t) => {
  const bench = await new ReconcilerHarness().start()
  await bench.clock.advance(10)
  await bench.reconciler.stop()
  t.equal(bench.clock.timers, 0)
  const unused = new ReconcilerHarness()
  await unused.reconciler.stop()
  t.throws(() => unused.reconciler.start(), /started once/)
})

t.test('an error in a planner stops the loop, and is logged and reported through `ended`', async (t) => {
  const bench = new ReconcilerHarness()
  bench.view = () => {
    throw new Error('broken invariant')
  }
  await bench.start()
  t.match(await bench.reconciler.ended, /broken invariant/)
  t.match(bench.log, [/broken invariant/])
  t.equal(bench.listeners, 0)
  await bench.reconciler.stop()
})

t.test('the reconciler reports why a task is pending until the task is placed', async (t) => {
  const bench = new ReconcilerHarness()
  const node = bench.cluster.node('n', { labels: { disk: 'hdd' } })
  const web = bench.cluster.service('web', { placement: { constraints: ['node.labels.disk == ssd'] } })
  await bench.start()
  await bench.clock.advance(10)
  const [task] = bench.cluster.tasks(web) as [Task]
  const report = bench.reconciler.placementReport(task.handle)
  t.equal(report && summaryOf(report), 'no suitable node: constraint node.labels.disk == ssd not met by 1 node')
  t.equal(bench.submitted.length, 1, 'nothing was written about it')
  bench.apply({ op: 'node.update', id: node, labels: { disk: 'ssd' } })
  await bench.clock.advance(10)
  t.equal(bench.reconciler.placementReport(task.handle), undefined)
  t.equal(bench.cluster.tasks(web)[0]?.observed, 'assigned')
  await bench.reconciler.stop()
})

t.test('a long plan yields to the event loop every 8 ms', async (t) => {
  const bench = new ReconcilerHarness()
  for (const letter of 'abcdefghijklmnopqrst') bench.cluster.service(letter, { replicas: 0 })
  // Looking at a service takes 3 ms here.
  const slow = new Proxy(bench.cluster.tables, {
    get(tables, name) {
      if (name === 'service') bench.clock.spend(3)
      const found: unknown = Reflect.get(tables, name, tables)
      return typeof found === 'function' ? found.bind(tables) : found
    },
  })
  bench.view = () => slow
  let [ranMs, longestMs] = [0, 0]
  bench.clock.every(1, () => {
    longestMs = Math.max(longestMs, bench.clock.now() - ranMs)
    ranMs = bench.clock.now()
  })
  await bench.start()
  await bench.clock.advance(500)
  t.ok(longestMs >= 8, 'it did plan for longer than a slice')
  t.ok(longestMs <= 20, `nobody waited longer than a slice and one service: ${longestMs} ms`)
  await bench.reconciler.stop()
})

t.test('the next leader goes on where the last one stopped', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(2)
  const web = bench.cluster.service('web', { replicas: 2 })
  let left = 1
  bench.onSubmit = (ops) => {
    if (left-- <= 0) return Promise.reject(new Error('no longer leader'))
    bench.apply(...ops)
    return Promise.resolve({ ok: true })
  }
  await bench.start()
  await bench.clock.advance(10)
  await bench.reconciler.stop()
  t.same(
    bench.cluster.tasks(web).map(({ observed }) => observed),
    ['pending', 'pending'],
  )
  // Run the planners directly, as the next leader would.
  bench.cluster.plan()
  t.same(
    bench.cluster.tasks(web).map(({ observed }) => observed),
    ['assigned', 'assigned'],
  )
})

t.test('after a command with an unknown outcome the reconciler catches up, so no slot is filled twice', async (t) => {
  const bench = new ReconcilerHarness()
  bench.cluster.nodes(2)
  const web = bench.cluster.service('web', { replicas: 1 })
  let inTheLog: readonly Op[] = []
  bench.onSubmit = async (ops) => {
    inTheLog = ops
    bench.onSubmit = undefined
    throw new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', 'the deadline passed before it was applied', { requestId: 'r' })
  }
  // The barrier follows the command in the log, so the command is applied first.
  bench.caughtUp = async () => {
    if (inTheLog.length > 0) bench.apply(...inTheLog)
    inTheLog = []
  }
  await bench.start()
  await bench.clock.advance(10_000)
  // One task: the first attempt of replica 1, which should run and has been assigned to a node.
  t.same(bench.cluster.picture(web), ['1.1 running assigned'])
  await bench.reconciler.stop()
})

t.test('a restarted cluster spreads its tasks again, and waits only briefly for missing nodes', async (t) => {
  for (const isOneAway of [false, true]) {
    const bench = new ReconcilerHarness()
    const nodes = bench.cluster.nodes(3)
    for (const id of nodes) bench.cluster.nodeState(id, 'down')
    const web = bench.cluster.service('web', { replicas: 6 })
    await bench.start()
    const ready = (id: string | undefined): void =>
      bench.apply({ op: 'node.status', id: id as string, state: 'ready', message: 'registered' })
    const [first, second, third] = nodes
    ready(first)
    await bench.clock.advance(500)
    t.equal(
      bench.cluster.tasks(web).filter(({ node }) => node !== undefined).length,
      0,
      'nothing is placed while only the first node is back',
    )
    ready(second)
    if (!isOneAway) ready(third)
    await bench.clock.advance(isOneAway ? 2_600 : 100)
    const placed = nodes.map((id) => bench.cluster.tasks(web).filter(({ node }) => node === id).length)
    t.same(placed, isOneAway ? [3, 3, 0] : [2, 2, 2])
    await bench.reconciler.stop()
  }
})

t.test('a leader that finds most nodes up waits for none', async (t) => {
  const bench = new ReconcilerHarness()
  const nodes = bench.cluster.nodes(3)
  bench.cluster.nodeState(nodes[0] as string, 'down')
  const web = bench.cluster.service('web', { replicas: 2 })
  await bench.start()
  await bench.clock.advance(100)
  t.equal(bench.cluster.tasks(web).filter(({ node }) => node !== undefined).length, 2)
  await bench.reconciler.stop()
})

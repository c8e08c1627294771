/**
 * Tests how tasks move off a host that announces its shutdown, and which tasks wait for it to boot again.
 *
 * `RolloutSimulation` runs one service on n1 to n3, and `run(ms)` advances time. `leastServing` and `mostStarted` are the fewest
 * replicas and the most processes seen. The command `missing n2` cannot start on n2, `pulls n2` prepares there for five minutes,
 * and `hangs` never gets healthy. `served` adds a port.
 */
import t from 'tap'
import { parkedText, shutdownProgress } from '../../../../../lib/control/orchestrator/index.js'
import type { Availability } from '../../../../../lib/model/nodes/node.js'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import type { ServiceShape } from '../bench-cluster.js'
import { RolloutSimulation, served, stopOps } from './simulation.js'

class ShutdownSimulation extends RolloutSimulation {
  constructor(shape: ServiceShape, options: ConstructorParameters<typeof RolloutSimulation>[1] = {}) {
    super(shape, { ...options })
  }

  get runningNodes(): readonly (string | undefined)[] {
    return this.running(this.id).map(({ node = '' }) => this.tables.node(node)?.name)
  }

  announce(name: string): this {
    this.apply({ op: 'node.shutdown', id: this.named(name).id, isShuttingDown: true })
    return this
  }

  /** Announces the shutdown of n1, and returns how long it waits for its tasks to move, up to a minute. */
  drainMs(): number {
    const beganMs = this.announce('n1').nowMs
    while (shutdownProgress(this.tables, this.named('n1').id).moving > 0 && this.nowMs < beganMs + 60_000) this.run(100)
    return this.nowMs - beganMs
  }

  powerOff(): this {
    // A peer leaves its session first, and reports the end of its tasks afterwards.
    for (const op of stopOps(this.tables, this.named('n1').id).toReversed()) this.run(100).apply(op)
    return this.run()
  }

  boot(): this {
    const { id } = this.named('n1')
    this.apply({ op: 'node.status', id, state: 'ready', message: 'ready' })
    this.run(10).apply({ op: 'node.shutdown', id, isShuttingDown: false })
    return this.run()
  }

  setTo(availability: Availability): this {
    this.apply({ op: 'node.update', id: this.named('n1').id, availability })
    return this.run(0)
  }
}

t.test('stateless tasks all start elsewhere before they stop', async (t) => {
  for (const shape of [{}, served, { availability: { minRunning: 30 } }]) {
    const sim = new ShutdownSimulation({ replicas: 30, ...shape })
    t.ok(sim.drainMs() <= 500)
    t.strictSame([sim.runningNodes.includes('n1'), sim.leastServing], [false, 30])
  }
})

t.test('an explicit stop-first order still never runs two tasks of a slot at once', async (t) => {
  const sim = new ShutdownSimulation({ update: { order: 'stop-first' } })
  t.ok(sim.drainMs() <= 500)
  t.strictSame([sim.run().runningNodes, sim.mostStarted], [['n2'], 1])
})

t.test('only a mount that the task can write keeps it on the host', async (t) => {
  const cases = [
    [{ type: 'tmpfs' }, 'n2'],
    [{ type: 'bind', source: '/etc/app', readOnly: true }, 'n2'],
    [{ type: 'bind', source: '/srv/app' }, 'n1'],
    [{ type: 'bind', source: '/mnt/nfs', shared: true }, 'n1'],
    [{ type: 'volume', source: 'data' }, 'n1'],
    [{ type: 'volume' }, 'n1'],
  ] as const
  for (const [mount, expectedNode] of cases) {
    const sim = new ShutdownSimulation(
      { task: { image: 'app', mounts: [{ ...mount, target: '/data' }] } },
      { drivers: ['docker'] },
    )
    t.strictSame([sim.drainMs() > 0, sim.run().runningNodes], [expectedNode !== 'n1', [expectedNode]], JSON.stringify(mount))
  }
})

t.test('the host does not wait for a task that cannot move, which serves to the end and returns', async (t) => {
  const sims = {
    'one node': new ShutdownSimulation({}, { nodes: 1 }),
    constraint: new ShutdownSimulation({ placement: { constraints: ['node.name == n1'] } }),
    'no capacity': new ShutdownSimulation({ replicas: 3, placement: { maxPerNode: 1 } }),
    global: new ShutdownSimulation({ mode: 'global' }),
    'all shut down': new ShutdownSimulation({}).announce('n2').announce('n3'),
  }
  for (const [name, sim] of Object.entries(sims)) {
    const before = sim.runningNodes
    t.strictSame([sim.drainMs(), sim.run().runningNodes, sim.powerOff().boot().runningNodes], [0, before, before], name)
  }
  t.equal(
    new ShutdownSimulation({ update: { order: 'stop-first' }, availability: { minRunning: 1 } }).drainMs(),
    0,
    'minRunning forbids the move',
  )
})

t.test('the host gives up on a task whose successors keep failing', async (t) => {
  const sim = new ShutdownSimulation({}, { first: 'missing n2 n3' })
  t.ok(sim.drainMs() < 10_000)
  t.strictSame(sim.runningNodes, ['n1'])
})

t.test('a successor whose own host shuts down starts on a third', async (t) => {
  const sim = new ShutdownSimulation({}, { first: 'pulls n2' }).announce('n1').run(1_000).announce('n2')
  t.ok(sim.drainMs() <= 1_000)
  t.strictSame([sim.runningNodes, sim.leastServing], [['n3'], 1])
})

t.test('a rollout goes on, and a move does not wait for an unproven version', async (t) => {
  for (const [version, phase] of Object.entries({ v2: 'completed', hangs: 'rolled-back' })) {
    const sim = new ShutdownSimulation(served).deploy(version).run(150)
    t.ok(sim.drainMs() <= 2_000)
    t.strictSame([sim.powerOff().rollout.phase, sim.leastServing], [phase, 1])
  }
})

t.test("a task with an image's VOLUME waits for the boot, unless the node is drained", async (t) => {
  const off = (availability: Availability): ShutdownSimulation => {
    const sim = new ShutdownSimulation({}).setTo(availability)
    // Records that the image declares a VOLUME, so the task has data on its node.
    sim.apply({ op: 'service.imageVolumes', id: sim.id, specVersion: 1 })
    t.strictSame([sim.drainMs(), sim.run().runningNodes, sim.powerOff().runningNodes], [0, ['n1'], []])
    return sim
  }
  // The explanation shown for a task that waits for the node with its data.
  const reasonFor = (sim: ShutdownSimulation) => parkedText(sim.tables, sim.tasks(sim.id).at(-1) as Task)
  t.match(reasonFor(off('active')), /^waits for n1 to boot.*drain that node/)
  t.strictSame(off('active').boot().runningNodes, ['n1'])
  t.strictSame(off('active').drain('n1').run().runningNodes, ['n2'])
  const paused = off('pause').boot()
  t.match(reasonFor(paused), /^waits for n1 to be activated/)
  t.strictSame(paused.setTo('active').run().runningNodes, ['n1'])
})

t.test('an update spares the last working replica while the host of the other reboots', async (t) => {
  const off = (): ShutdownSimulation => {
    const sim = new ShutdownSimulation({ replicas: 2, update: { order: 'stop-first' } })
    sim.apply({ op: 'service.imageVolumes', id: sim.id, specVersion: 1 })
    sim.announce('n1').apply(...stopOps(sim.tables, sim.named('n1').id))
    return sim
  }
  const rebooted = off().deploy('v2').run(30_000)
  t.strictSame(rebooted.serving, ['v1'])
  t.strictSame([rebooted.boot().serving, rebooted.leastServing], [['v2', 'v2'], 1])
  t.strictSame(off().run(300_000).deploy('v2').run().serving, ['v2'], 'a host that stays off holds no update up')
})

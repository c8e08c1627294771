import t from 'tap'
import { parkedText, shutdownProgress } from '../../../../lib/control/orchestrator/index.js'
import type { Availability } from '../../../../lib/model/nodes/node.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import type { ServiceShape } from '../bench-cluster.js'
import { served, stopOps, World } from './world.js'

class Hosts extends World {
  constructor(shape: ServiceShape, options: ConstructorParameters<typeof World>[1] = {}) {
    super(shape, { level: 7, ...options })
  }

  get places(): readonly (string | undefined)[] {
    return this.running(this.id).map(({ node = '' }) => this.tables.node(node)?.name)
  }

  announce(name: string): this {
    this.apply({ op: 'node.shutdown', id: this.named(name).id, isShuttingDown: true })
    return this
  }

  /** Returns how long n1 waits for its tasks to move, up to a minute. */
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
    const world = new Hosts({ replicas: 30, ...shape })
    t.ok(world.drainMs() <= 500)
    t.strictSame([world.places.includes('n1'), world.leastServing], [false, 30])
  }
})

t.test('an explicit stop-first order still keeps two tasks of a slot apart', async (t) => {
  const world = new Hosts({ update: { order: 'stop-first' } })
  t.ok(world.drainMs() <= 500)
  t.strictSame([world.run().places, world.mostStarted], [['n2'], 1])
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
  for (const [mount, place] of cases) {
    const world = new Hosts({ task: { image: 'app', mounts: [{ ...mount, target: '/data' }] } }, { drivers: ['docker'] })
    t.strictSame([world.drainMs() > 0, world.run().places], [place !== 'n1', [place]], JSON.stringify(mount))
  }
})

t.test('the host does not wait for a task that cannot move, which serves to the end and returns', async (t) => {
  const worlds = {
    'one node': new Hosts({}, { nodes: 1 }),
    constraint: new Hosts({ placement: { constraints: ['node.name == n1'] } }),
    'no capacity': new Hosts({ replicas: 3, placement: { maxPerNode: 1 } }),
    global: new Hosts({ mode: 'global' }),
    'all shut down': new Hosts({}).announce('n2').announce('n3'),
  }
  for (const [name, world] of Object.entries(worlds)) {
    const before = world.places
    t.strictSame([world.drainMs(), world.run().places, world.powerOff().boot().places], [0, before, before], name)
  }
  t.equal(new Hosts({ update: { order: 'stop-first' }, availability: { minRunning: 1 } }).drainMs(), 0, 'a budget')
})

t.test('the host gives up on a task whose successors keep failing', async (t) => {
  const world = new Hosts({}, { first: 'missing n2 n3' })
  t.ok(world.drainMs() < 10_000)
  t.strictSame(world.places, ['n1'])
})

t.test('a successor whose own host shuts down starts on a third', async (t) => {
  const world = new Hosts({}, { first: 'pulls n2' }).announce('n1').run(1_000).announce('n2')
  t.ok(world.drainMs() <= 1_000)
  t.strictSame([world.places, world.leastServing], [['n3'], 1])
})

t.test('a rollout goes on, and a move does not wait for an unproven version', async (t) => {
  for (const [version, phase] of Object.entries({ v2: 'completed', hangs: 'rolled-back' })) {
    const world = new Hosts(served).deploy(version).run(150)
    t.ok(world.drainMs() <= 2_000)
    t.strictSame([world.powerOff().rollout.phase, world.leastServing], [phase, 1])
  }
})

t.test("a task with an image's VOLUME waits for the boot, unless the node is drained", async (t) => {
  const off = (availability: Availability): Hosts => {
    const world = new Hosts({}).setTo(availability)
    world.apply({ op: 'service.imageVolumes', id: world.id, specVersion: 1 })
    t.strictSame([world.drainMs(), world.run().places, world.powerOff().places], [0, ['n1'], []])
    return world
  }
  const why = (world: Hosts) => parkedText(world.tables, world.tasks(world.id).at(-1) as Task)
  t.match(why(off('active')), /^waits for n1 to boot.*drain that node/)
  t.strictSame(off('active').boot().places, ['n1'])
  t.strictSame(off('active').drain('n1').run().places, ['n2'])
  const paused = off('pause').boot()
  t.match(why(paused), /^waits for n1 to be activated/)
  t.strictSame(paused.setTo('active').run().places, ['n1'])
})

t.test('an update spares the last working replica while the host of the other reboots', async (t) => {
  const off = (): Hosts => {
    const world = new Hosts({ replicas: 2, update: { order: 'stop-first' } })
    world.apply({ op: 'service.imageVolumes', id: world.id, specVersion: 1 })
    world.announce('n1').apply(...stopOps(world.tables, world.named('n1').id))
    return world
  }
  const rebooted = off().deploy('v2').run(30_000)
  t.strictSame(rebooted.serving, ['v1'])
  t.strictSame([rebooted.boot().serving, rebooted.leastServing], [['v2', 'v2'], 1])
  t.strictSame(off().run(300_000).deploy('v2').run().serving, ['v2'], 'a host that stays off holds no update up')
})

import t from 'tap'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { running, served, stopOps, World } from './world.js'

const all = (word: string, count = 5) => Array.from({ length: count }, () => word)
const five = { replicas: 5 }
const orders = { 'start-first': { ...five, ...served }, 'stop-first': five }

t.test('by default one slot goes first, then as many as have proved themselves', async (t) => {
  const world = new World({ replicas: 12, ...served }).deploy('v2')
  const counts = [1_000, 5_400, 5_400, 5_400, 5_400].map((ms) => world.run(ms).serving.filter((word) => word === 'v2').length)
  t.strictSame(counts, [1, 2, 4, 8, 12])
  t.match(world.rollout, { phase: 'updating', done: 8, total: 12 }, 'the last slots are still monitored')
  t.match(world.run().rollout, { phase: 'completed', done: 12 })
  t.equal(world.leastServing, 12)
  t.strictSame([...world.tables.runningOfService(world.id).values()], [4, 4, 4], 'the service stays evenly spread')
})

t.test('stop-first interrupts a tenth of the slots at most, and never runs a slot twice', async (t) => {
  for (const [replicas, least] of [
    [5, 4],
    [40, 36],
  ] as const) {
    const world = new World({ replicas }).deploy('v2').run()
    t.match([world.rollout.phase, world.leastServing, world.mostStarted], ['completed', least, replicas])
  }
})

t.test('parallelism and delay pace a rollout as in Swarm', async (t) => {
  const world = new World({ ...five, update: { parallelism: 2, delayMs: 10_000, monitorMs: 60_000 } }).deploy('v2')
  t.strictSame(
    [9_000, 10_000, 10_000].map((ms) => world.run(ms).serving.join(' ')),
    ['v2 v2 v1 v1 v1', 'v2 v2 v2 v2 v1', 'v2 v2 v2 v2 v2'],
  )
  t.equal(world.leastServing, 3)
  t.equal(new World({ ...five, update: { parallelism: 0 } }).deploy('v2').run().leastServing, 0)
  const budgeted = new World({ ...five, update: { parallelism: 0 }, availability: { minRunning: 3 } }).deploy('v2').run()
  t.match([budgeted.leastServing, budgeted.rollout.phase], [3, 'completed'])
})

for (const [order, shape] of Object.entries(orders)) {
  t.test(`${order}: a bad version takes the whole service back, and the untouched tasks stay`, async (t) => {
    for (const [command, reason, interrupted] of [
      ['hangs', /web\.1 on n1 did not get healthy within 60 s \(update\.progressDeadlineMs\)/, 1],
      ['crashes', /web\.1 on n1 failed/, 1],
      ['exits', /ended instead of running on/, 1],
      ['missing', /no other node can run it/, 0],
      ['crashes 2', /web\.2 on n2 failed/, 1],
    ] as const) {
      const world = new World(shape)
      const { spec } = world.web
      world.deploy(command).run()
      t.match(world.rollout, { phase: 'rolled-back', rollback: { from: 2, to: 1, failure: reason } }, command)
      t.strictSame([world.serving, world.web.spec], [all('v1'), spec])
      t.equal(world.leastServing, order === 'start-first' ? 5 : 5 - interrupted)
      t.equal(world.inSlot(world.id, 5).length, 1)
      t.ok(world.tables.taskById(world.rollout.failedTask ?? ''), 'the failed task stays for its logs')
    }
  })

  t.test(`${order}: a node that cannot prepare is passed over, and a long pull misses no deadline`, async (t) => {
    for (const command of ['missing n1 n2', 'pulls 1']) {
      const world = new World(shape).deploy(command).run()
      t.strictSame([world.rollout.phase, world.rollout.failed], ['completed', []], command)
      if (order === 'stop-first') t.equal(world.mostStarted, 5)
    }
  })

  t.test(`${order}: on a full cluster each task makes room for its own successor`, async (t) => {
    for (const full of [{ task: { resources: { reserve: { cpus: 8 } } } }, { placement: { maxPerNode: 1 } }]) {
      const world = new World({ ...shape, replicas: 3, ...full }).deploy('v2').run()
      t.match([world.rollout.phase, world.serving, world.leastServing], ['completed', all('v2', 3), 2])
    }
  })

  t.test(`${order}: a global service rolls out and back on each node`, async (t) => {
    const world = new World({ ...shape, mode: 'global' }).deploy('v2').run().deploy('crashes n3').run()
    t.strictSame([world.rollout.phase, world.serving], ['rolled-back', all('v2', 3)])
    t.strictSame(
      world.running(world.id).map(({ node }) => node),
      world.nodeIds,
    )
    t.equal(world.leastServing, order === 'start-first' ? 3 : 2)
  })
}

t.test('a crash of the first slot counts while a later slot is exchanged', async (t) => {
  const world = new World(orders['start-first']).deploy('v2').run(12_000)
  t.equal(world.rollout.done, 2)
  world.observe(world.running(world.id)[0] as Task, 'failed')
  t.strictSame([world.run().rollout.phase, world.serving, world.leastServing], ['rolled-back', all('v1'), 4])
})

t.test('a new task that fails its probes has not proved itself', async (t) => {
  for (const shape of Object.values(orders)) {
    const world = new World(shape).deploy('v2').run(1_000)
    const task = world.inSlot(world.id, 1)[1] as Task
    world.observe(task, 'running', 'fails its health check')
    t.match([world.run(20_000).rollout.done, world.inSlot(world.id, 2).length], [0, 1])
    world.observe(task, 'running', 'healthy')
    t.equal(world.run().rollout.phase, 'completed')
  }
})

t.test('a version that fits nowhere stops nothing, says why, and ends at the deadline', async (t) => {
  const world = new World(five).deploy('v1', { placement: { constraints: ['node.labels.zone == nrth'] } }).run(59_000)
  t.match(world.rollout, { phase: 'updating', reason: /nrth not met by 3 nodes/, deadlineAtMs: world.nowMs + 1_000 })
  t.match(world.run().rollout, { phase: 'rolled-back', rollback: { failure: /no progress for 60 s.*nrth/ } })
  t.equal(world.tasks(world.id).length, 5)
})

t.test('a prepared task misses no deadline while its predecessor takes long to stop', async (t) => {
  const shape = { replicas: 1, update: { order: 'stop-first' }, task: { stopGraceMs: 900_000 } } as const
  const world = new World(shape, { first: 'streams', level: 8 }).deploy('v2').run(1_800_000)
  t.strictSame([world.rollout.phase, world.serving], ['completed', ['v2']])
})

t.test('slots that never had room hold no rollout up', async (t) => {
  const world = new World({ ...five, placement: { maxPerNode: 1 } }).deploy('v2').run()
  t.strictSame([world.rollout.phase, world.serving], ['completed', all('v2', 3)])
})

t.test('a paused rollout restarts and scales on the old version, and resumes', async (t) => {
  const world = new World(five).deploy('v2').run(1_000).steer('pause')
  world.observe(world.running(world.id)[4] as Task, 'failed')
  t.strictSame(world.deploy('v2', { replicas: 6 }).run().serving, ['v2', ...all('v1')])
  t.strictSame([world.steer('resume').run().rollout.phase, world.serving], ['completed', all('v2', 6)])
  t.throws(() => world.steer('pause'), /has no rollout to pause/)
})

t.test('a stop and a start during a pause return each slot to the version that it served', async (t) => {
  const restarted = (world: World) => {
    world.apply({ op: 'service.stop', id: world.id, by: 'operator' })
    world.run(60_000).apply({ op: 'service.start', id: world.id, isChanged: false })
    return world
      .run(2_000)
      .running(world.id)
      .map(({ specVersion }) => specVersion)
  }
  for (const order of ['start-first', 'stop-first'] as const) {
    const worldWith = (replicas: number) =>
      new World({ ...served, replicas, update: { order, onFailure: 'pause' } }, { level: 8 })
    t.strictSame(restarted(worldWith(1).deploy('missing').run()), [1], `${order}: the successor has failed`)
    t.strictSame(restarted(worldWith(1).deploy('pulls').run(1_000).steer('pause').run(1_000)), [1], `${order}: it was given up`)
    const partly = worldWith(3).deploy('missing 2 3').run()
    t.strictSame(
      [partly.serving, restarted(partly)],
      [
        ['missing', 'v1', 'v1'],
        [2, 1, 1],
      ],
      `${order}: it has taken over`,
    )
  }
})

t.test('failures up to the ratio are tolerated, and each slot counts once', async (t) => {
  const shape = { ...five, update: { maxFailureRatio: 0.2, onFailure: 'pause' as const } }
  t.match(new World(shape).deploy('crashes 1').run(90_000).rollout, { phase: 'completed', failed: [1], reason: /1 of 5/ })
  const world = new World(shape).deploy('hangs 1 2').run()
  t.match(world.rollout, { phase: 'paused', failed: [1, 2] })
  t.equal(world.deploy('hangs 1 2').rollout.phase, 'updating', 'the same deploy is a new try')
})

t.test('with continue every slot is tried, but two versions are never called completed', async (t) => {
  const update = { onFailure: 'continue' as const }
  t.match(new World({ ...five, update }).deploy('hangs 1 2 3 4').run().rollout, { phase: 'completed', failed: [1, 2, 3, 4] })
  t.match(new World({ ...five, update }).deploy('hangs').run().rollout, { phase: 'paused', failed: [1, 2, 3, 4, 5] })
  const world = new World({ ...five, ...served, update }).deploy('crashes 2').run()
  t.match(world.rollout, { phase: 'paused', done: 4, reason: /failed twice in 1 slot/ })
  t.equal(world.serving[1], 'v1')
})

t.test('a rollback that fails pauses, and stays paused', async (t) => {
  const world = new World(five).deploy('crashes').run(4_000)
  world.observe(world.running(world.id)[0] as Task, 'failed')
  t.match([world.run().rollout, world.web.specVersion], [{ phase: 'paused', rollback: { to: 1 } }, 3])
})

t.test('a rollback skips versions that never proved themselves, and needs a good one', async (t) => {
  t.strictSame(new World(five).deploy('v2').run(1_000).deploy('crashes').run().serving, all('v1'))
  const broken = new World(five, { first: 'missing' }).deploy('crashes').run(10_000)
  t.match(broken.rollout, { phase: 'paused', reason: /no earlier version was good/ })
})

t.test('a task that repeats by completing is updated without a failure', async (t) => {
  const world = new World({ replicas: 3 }, { first: 'exits' }).deploy('exits', { task: { env: { A: '1' } } })
  t.equal(world.run(30_000).rollout.phase, 'completed')
})

t.test('the loss of a node is no failure of the version', async (t) => {
  const world = new World(orders['start-first']).deploy('v2').run(1_000)
  world.nodeState(world.named('n1').id, 'down')
  t.strictSame([world.run().rollout.phase, world.serving], ['completed', all('v2')])
})

t.test('a failed pre-deploy task or a missing dependency replaces nothing', async (t) => {
  for (const [gate, failure] of [
    [{ preDeploy: { command: ['crashes'] } }, /the pre-deploy task failed/],
    [{ dependsOn: ['db'] }, /no progress for 60 s: waits for db/],
  ] as const) {
    const world = new World(five).deploy('v2', gate).run()
    t.match([world.rollout, world.tasks(world.id).length], [{ phase: 'rolled-back', rollback: { failure } }, 5])
  }
})

t.test('a rollout waits for the rollout of its dependency, then for its pre-deploy task', async (t) => {
  const world = new World(five)
  const db = world.service('db')
  world.run().update(db, running('v2'))
  world.deploy('v2', { dependsOn: ['db'], preDeploy: { command: ['exits'] } })
  t.match(world.run(4_000).rollout.reason, /waits for db/)
  t.match([world.run(2_000).rollout.reason, world.serving], [/pre-deploy/, all('v1')])
  t.strictSame(world.run().serving, all('v2'))
})

for (const [order, shape] of Object.entries({ 'start-first': served, 'stop-first': {} })) {
  t.test(`${order}: a slot that loses its node during the first trial restarts on its good version`, async (t) => {
    for (const command of ['hangs', 'v2']) {
      const world = new World({ replicas: 2, ...shape }, { level: 5 }).deploy(command).run(1_000)
      world.apply(...stopOps(world.tables, world.named('n2').id))
      t.equal(world.run(2_000).serving.at(-1), 'v1')
      t.strictSame(world.run().serving, all(command === 'v2' ? 'v2' : 'v1', 2))
    }
  })
}

t.test('after a reboot of the only node during the first trial, only one slot tries the new version', async (t) => {
  for (const [order, shape] of Object.entries(orders)) {
    const world = new World({ ...shape, replicas: 3 }, { nodes: 1, level: 8 }).deploy('hangs').run(1_000)
    const { id } = world.named('n1')
    world.apply(...stopOps(world.tables, id))
    world.run(5_000).nodeState(id, 'ready')
    t.strictSame(world.run(2_000).serving, all('v1', order === 'stop-first' ? 2 : 3), order)
    t.strictSame(world.run().serving, all('v1', 3))
  }
})

t.test('a slot whose node is lost, and which fits nowhere else, holds no update up', async (t) => {
  const shapes = {
    'stop-first': {},
    'start-first': served,
    'fixed parallelism': { update: { parallelism: 1 } },
    'stop-first canary': { update: { order: 'stop-first', canary: { promote: 10_000 } } },
  } as const
  for (const [name, shape] of Object.entries(shapes))
    for (const slot of [1, 2, 3])
      for (const loss of ['stop', 'crash']) {
        const world = new World({ ...shape, replicas: 3, placement: { maxPerNode: 1 } }, { level: 8 })
        const node = world.inSlot(world.id, slot)[0]?.node ?? ''
        if (loss === 'stop') world.apply(...stopOps(world.tables, node))
        else world.nodeState(node, 'down')
        const { phase } = world.run(1_000).deploy('v2').run().rollout
        world.nodeState(node, 'ready')
        t.strictSame([phase, world.run().serving], ['completed', all('v2', 3)], `${name}, ${loss} of slot ${slot}`)
      }
})

t.test('a waiting slot does not take the room that an update frees for another', async (t) => {
  const world = new World({ replicas: 3, placement: { maxPerNode: 1 } }, { level: 8 })
  world.apply(...stopOps(world.tables, world.named('n1').id))
  world.run(1_000).deploy('crashes').run()
  t.strictSame([...world.tables.taskCounts(world.id).pending], [2], 'the waiting slot is now one whose last node is up')
  t.strictSame([world.deploy('v3').run().rollout.phase, world.serving], ['completed', ['v3', 'v3']])
})

t.test('on a full cluster, a failed version leaves its room to the rollback and not to a waiting service', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } } }
  for (const command of ['crashes', 'missing', 'exits', 'hangs']) {
    const world = new World({ replicas: 1, task }, { nodes: 1, cpus: 1, level: 8 })
    const other = world.service('other', running('v1', { task }))
    world.run(1_000).deploy(command).run()
    t.strictSame([world.rollout.phase, world.serving, world.running(other)], ['rolled-back', ['v1'], []], command)
  }
})

t.test('on a full cluster, a task that is rejected again and again keeps its room for the fix', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } } }
  const world = new World({ replicas: 1, task, update: { onFailure: 'pause' } }, { nodes: 1, cpus: 1, level: 8 })
  const other = world.service('other', running('v1', { task }))
  world.run(1_000).deploy('missing').run()
  t.strictSame([world.rollout.phase, world.deploy('v3').run().serving, world.running(other)], ['paused', ['v3'], []])
})

t.test('a container that outlives its peer stays during the first trial, and during a pause', async (t) => {
  for (const isPaused of [false, true]) {
    const world = new World({ replicas: 2, task: { image: 'web' } }, { level: 5, drivers: ['docker'] }).deploy('hangs').run(1_000)
    const [{ id }, [kept]] = [world.named('n2'), world.running(world.id)]
    if (isPaused) world.steer('pause')
    world.apply({ op: 'node.status', id, state: 'down', message: 'stopped; its containers keep running' })
    world.run(2_000).apply({ op: 'node.status', id, state: 'ready', message: '' })
    t.equal(kept?.node, id)
    t.strictSame(world.run(2_000).running(world.id), [kept])
  }
})

t.test(
  'a slot that loses its node while the first slot still pulls tries the new version only if the old one fails',
  async (t) => {
    for (const [first, second] of [
      ['v1', 'v1'],
      ['missing n3', 'pulls'],
    ] as const) {
      const world = new World({ replicas: 2 }, { first, level: 5 })
      world.apply({ op: 'node.update', id: world.named('n1').id, availability: 'pause' })
      world.deploy('pulls 1').run(1_000)
      world.apply(...stopOps(world.tables, world.named('n2').id))
      t.equal(world.run(30_000).serving[1], second, first)
      t.strictSame([world.run().rollout.phase, world.serving], ['completed', ['pulls', 'pulls']])
    }
  },
)

t.test('a lone replica that loses its node during a trial returns on its good version', async (t) => {
  const lost = (shape = {}): World => {
    const world = new World({ ...served, replicas: 1, ...shape }, { level: 8 })
    const node = world.running(world.id)[0]?.node ?? ''
    for (const { id } of world.tables.nodes()) if (id !== node) world.apply({ op: 'node.update', id, availability: 'pause' })
    world.deploy('hangs').run(1_000).nodeState(node, 'down')
    for (const { id } of world.tables.nodes()) world.apply({ op: 'node.update', id, availability: 'active' })
    return world
  }
  const versionsIn = (world: World) =>
    world
      .running(world.id)
      .flatMap(({ node = '', specVersion }) => (world.tables.node(node)?.state === 'down' ? [] : specVersion))
  t.strictSame(versionsIn(lost().run(2_000)), [1])
  t.strictSame([lost().run().rollout.phase, lost().deploy('v3').run().serving], ['rolled-back', ['v3']])
  const stopped = lost().deploy('hangs', { replicas: 0 }).run(1_000).deploy('v3', { replicas: 1 }).run(400)
  t.strictSame(stopped.serving, ['v3'], 'but not after a scale to zero')
  const pinned = lost({ placement: { constraints: ['node.name==n1'] } })
  t.strictSame(versionsIn(pinned.deploy('v3', { placement: {} }).run(2_000)), [3], 'nor if only the new version fits elsewhere')
})

t.test('an update that waits for the capacity of a slowly stopping task is never reported as blocked', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } }, stopGraceMs: 700_000 }
  const world = new World({ replicas: 1, task }, { nodes: 1, cpus: 1, first: 'streams' })
  const [reasons, apply] = [new Set<string>(), world.apply.bind(world)]
  world.apply = (...ops) => {
    for (const op of ops) if (op.op === 'rollout.step') reasons.add(op.step.reason)
    return apply(...ops)
  }
  t.equal(world.deploy('v2').run(700_000).rollout.phase, 'completed')
  t.strictSame([...reasons], [''])
})

t.test('one outage of an engine fails no version, even if it ends two attempts', async (t) => {
  for (const [ends, phase] of [
    [['failed', 'rejected'], 'completed'],
    [['rejected', 'rejected'], 'completed'],
    [['failed', 'failed'], 'rolled-back'],
  ] as const) {
    const world = new World({ update: { order: 'stop-first' } }, { nodes: 1, level: 5 }).deploy('v2').run(250)
    for (const state of ends) {
      const task = world.inSlot(world.id, 1).at(-1)?.handle ?? 0
      world.apply({ op: 'tasks.observe', updates: [{ task, state, message: 'its Docker engine stopped or restarted' }] })
      world.run(10)
    }
    t.equal(world.run().rollout.phase, phase, ends.join(', then '))
  }
})

t.test('a version that kills the engine during every preparation fails', async (t) => {
  const world = new World({ update: { order: 'stop-first' } }, { nodes: 1, level: 5 }).deploy('v2').run(250)
  for (let attempt = 0; attempt < 3; attempt++) {
    world.nowMs += 10_000
    const task = world.inSlot(world.id, 1).at(-1)?.handle ?? 0
    world.apply({
      op: 'tasks.observe',
      updates: [{ task, state: 'rejected', message: 'its Docker engine stopped or restarted' }],
    })
    world.run(10)
  }
  t.equal(world.run().rollout.phase, 'rolled-back')
})

/**
 * Tests rolling updates: their pace, failure handling and automatic rollback. A slot is one replica, and a new version's "trial"
 * is its monitor period.
 *
 * `RolloutSimulation` runs `web` with the command `v1` on n1 to n3. `deploy(command)` updates it, `run(ms)` advances time (ten
 * minutes by default), and `serving` lists the running tasks' commands. `leastServing` and `mostStarted` are the fewest replicas
 * and the most processes seen. `stopOps` shuts a node down.
 *
 * The command decides how tasks behave: `hangs` never gets healthy, `crashes` fails after 3 s, `exits` completes after 1 s,
 * `missing` cannot start, `pulls` prepares for five minutes, and `streams` takes ten minutes to stop. Further words limit that to
 * some slots or nodes.
 */
import t from 'tap'
import type { Task } from '../../../../../lib/model/tasks/task.js'
import { RolloutSimulation, running, served, stopOps } from './simulation.js'

const all = (word: string, count = 5) => Array.from({ length: count }, () => word)
const five = { replicas: 5 }
/** `served` adds a port, which makes start-first the default. */
const orders = { 'start-first': { ...five, ...served }, 'stop-first': five }

t.test('by default one slot is updated first, then as many at once as have passed their trial', async (t) => {
  const sim = new RolloutSimulation({ replicas: 12, ...served }).deploy('v2')
  const counts = [1_000, 5_400, 5_400, 5_400, 5_400].map((ms) => sim.run(ms).serving.filter((word) => word === 'v2').length)
  t.strictSame(counts, [1, 2, 4, 8, 12])
  t.match(sim.rollout, { phase: 'updating', done: 8, total: 12 }, 'the last slots are still monitored')
  t.match(sim.run().rollout, { phase: 'completed', done: 12 })
  t.equal(sim.leastServing, 12)
  t.strictSame([...sim.tables.runningOfService(sim.id).values()], [4, 4, 4], 'the service stays evenly spread')
})

t.test('stop-first interrupts a tenth of the slots at most, and never runs a slot twice', async (t) => {
  for (const [replicas, least] of [
    [5, 4],
    [40, 36],
  ] as const) {
    const sim = new RolloutSimulation({ replicas }).deploy('v2').run()
    t.match([sim.rollout.phase, sim.leastServing, sim.mostStarted], ['completed', least, replicas])
  }
})

t.test('parallelism and delay pace a rollout as in Swarm', async (t) => {
  const sim = new RolloutSimulation({ ...five, update: { parallelism: 2, delayMs: 10_000, monitorMs: 60_000 } }).deploy('v2')
  t.strictSame(
    [9_000, 10_000, 10_000].map((ms) => sim.run(ms).serving.join(' ')),
    ['v2 v2 v1 v1 v1', 'v2 v2 v2 v2 v1', 'v2 v2 v2 v2 v2'],
  )
  t.equal(sim.leastServing, 3)
  t.equal(new RolloutSimulation({ ...five, update: { parallelism: 0 } }).deploy('v2').run().leastServing, 0)
  const budgeted = new RolloutSimulation({ ...five, update: { parallelism: 0 }, availability: { minRunning: 3 } })
    .deploy('v2')
    .run()
  t.match([budgeted.leastServing, budgeted.rollout.phase], [3, 'completed'])
})

for (const [order, shape] of Object.entries(orders)) {
  t.test(`${order}: a bad version takes the whole service back, and the untouched tasks stay`, async (t) => {
    // Columns: the command, the expected failure, and how many replicas a stop-first update interrupts.
    for (const [command, reason, interrupted] of [
      ['hangs', /web\.1 on n1 did not get healthy within 60 s \(update\.progressDeadlineMs\)/, 1],
      ['crashes', /web\.1 on n1 failed/, 1],
      ['exits', /ended instead of running on/, 1],
      ['missing', /no other node can run it/, 0],
      ['crashes 2', /web\.2 on n2 failed/, 1],
    ] as const) {
      const sim = new RolloutSimulation(shape)
      const { spec } = sim.web
      sim.deploy(command).run()
      t.match(sim.rollout, { phase: 'rolled-back', rollback: { from: 2, to: 1, failure: reason } }, command)
      t.strictSame([sim.serving, sim.web.spec], [all('v1'), spec])
      t.equal(sim.leastServing, order === 'start-first' ? 5 : 5 - interrupted)
      t.equal(sim.inSlot(sim.id, 5).length, 1)
      t.ok(sim.tables.taskById(sim.rollout.failedTask ?? ''), 'the failed task stays for its logs')
    }
  })

  t.test(`${order}: a node that cannot prepare is passed over, and a long pull misses no deadline`, async (t) => {
    for (const command of ['missing n1 n2', 'pulls 1']) {
      const sim = new RolloutSimulation(shape).deploy(command).run()
      t.strictSame([sim.rollout.phase, sim.rollout.failed], ['completed', []], command)
      if (order === 'stop-first') t.equal(sim.mostStarted, 5)
    }
  })

  t.test(`${order}: on a full cluster each task makes room for its own successor`, async (t) => {
    for (const full of [{ task: { resources: { reserve: { cpus: 8 } } } }, { placement: { maxPerNode: 1 } }]) {
      const sim = new RolloutSimulation({ ...shape, replicas: 3, ...full }).deploy('v2').run()
      t.match([sim.rollout.phase, sim.serving, sim.leastServing], ['completed', all('v2', 3), 2])
    }
  })

  t.test(`${order}: a global service rolls out and back on each node`, async (t) => {
    const sim = new RolloutSimulation({ ...shape, mode: 'global' }).deploy('v2').run().deploy('crashes n3').run()
    t.strictSame([sim.rollout.phase, sim.serving], ['rolled-back', all('v2', 3)])
    t.strictSame(
      sim.running(sim.id).map(({ node }) => node),
      sim.nodeIds,
    )
    t.equal(sim.leastServing, order === 'start-first' ? 3 : 2)
  })
}

t.test('a crash of the first slot counts while a later slot is being updated', async (t) => {
  const sim = new RolloutSimulation(orders['start-first']).deploy('v2').run(12_000)
  t.equal(sim.rollout.done, 2)
  sim.observe(sim.running(sim.id)[0] as Task, 'failed')
  t.strictSame([sim.run().rollout.phase, sim.serving, sim.leastServing], ['rolled-back', all('v1'), 4])
})

t.test('a new task that fails its probes has not proved itself', async (t) => {
  for (const shape of Object.values(orders)) {
    const sim = new RolloutSimulation(shape).deploy('v2').run(1_000)
    const task = sim.inSlot(sim.id, 1)[1] as Task
    sim.observe(task, 'running', 'fails its health check')
    t.match([sim.run(20_000).rollout.done, sim.inSlot(sim.id, 2).length], [0, 1])
    sim.observe(task, 'running', 'healthy')
    t.equal(sim.run().rollout.phase, 'completed')
  }
})

t.test('a version that fits nowhere stops nothing, reports why, and is rolled back at the deadline', async (t) => {
  const sim = new RolloutSimulation(five).deploy('v1', { placement: { constraints: ['node.labels.zone == nrth'] } }).run(59_000)
  t.match(sim.rollout, { phase: 'updating', reason: /nrth not met by 3 nodes/, deadlineAtMs: sim.nowMs + 1_000 })
  t.match(sim.run().rollout, { phase: 'rolled-back', rollback: { failure: /no progress for 60 s.*nrth/ } })
  t.equal(sim.tasks(sim.id).length, 5)
})

t.test('a prepared task misses no deadline while its predecessor takes long to stop', async (t) => {
  const shape = { replicas: 1, update: { order: 'stop-first' }, task: { stopGraceMs: 900_000 } } as const
  const sim = new RolloutSimulation(shape, { first: 'streams' }).deploy('v2').run(1_800_000)
  t.strictSame([sim.rollout.phase, sim.serving], ['completed', ['v2']])
})

t.test('slots that never had capacity hold no rollout up', async (t) => {
  const sim = new RolloutSimulation({ ...five, placement: { maxPerNode: 1 } }).deploy('v2').run()
  t.strictSame([sim.rollout.phase, sim.serving], ['completed', all('v2', 3)])
})

t.test('a paused rollout restarts and scales on the old version, and resumes', async (t) => {
  const sim = new RolloutSimulation(five).deploy('v2').run(1_000).steer('pause')
  sim.observe(sim.running(sim.id)[4] as Task, 'failed')
  t.strictSame(sim.deploy('v2', { replicas: 6 }).run().serving, ['v2', ...all('v1')])
  t.strictSame([sim.steer('resume').run().rollout.phase, sim.serving], ['completed', all('v2', 6)])
  t.throws(() => sim.steer('pause'), /has no rollout to pause/)
})

t.test('a stop and a start during a pause return each slot to the version that it served', async (t) => {
  // Stops and starts the service, and returns the spec version that each slot then runs.
  const restarted = (sim: RolloutSimulation) => {
    sim.apply({ op: 'service.stop', id: sim.id, by: 'operator' })
    sim.run(60_000).apply({ op: 'service.start', id: sim.id, isChanged: false })
    return sim
      .run(2_000)
      .running(sim.id)
      .map(({ specVersion }) => specVersion)
  }
  for (const order of ['start-first', 'stop-first'] as const) {
    const simWith = (replicas: number) => new RolloutSimulation({ ...served, replicas, update: { order, onFailure: 'pause' } })
    t.strictSame(restarted(simWith(1).deploy('missing').run()), [1], `${order}: the successor has failed`)
    t.strictSame(restarted(simWith(1).deploy('pulls').run(1_000).steer('pause').run(1_000)), [1], `${order}: it was given up`)
    const partly = simWith(3).deploy('missing 2 3').run()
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
  t.match(new RolloutSimulation(shape).deploy('crashes 1').run(90_000).rollout, {
    phase: 'completed',
    failed: [1],
    reason: /1 of 5/,
  })
  const sim = new RolloutSimulation(shape).deploy('hangs 1 2').run()
  t.match(sim.rollout, { phase: 'paused', failed: [1, 2] })
  t.equal(sim.deploy('hangs 1 2').rollout.phase, 'updating', 'repeating the deploy retries the rollout')
})

t.test('with onFailure: continue every slot is tried, but a rollout that leaves two versions never completes', async (t) => {
  const update = { onFailure: 'continue' as const }
  t.match(new RolloutSimulation({ ...five, update }).deploy('hangs 1 2 3 4').run().rollout, {
    phase: 'completed',
    failed: [1, 2, 3, 4],
  })
  t.match(new RolloutSimulation({ ...five, update }).deploy('hangs').run().rollout, { phase: 'paused', failed: [1, 2, 3, 4, 5] })
  const sim = new RolloutSimulation({ ...five, ...served, update }).deploy('crashes 2').run()
  t.match(sim.rollout, { phase: 'paused', done: 4, reason: /failed twice in 1 slot/ })
  t.equal(sim.serving[1], 'v1')
})

t.test('a rollback that fails pauses, and stays paused', async (t) => {
  const sim = new RolloutSimulation(five).deploy('crashes').run(4_000)
  sim.observe(sim.running(sim.id)[0] as Task, 'failed')
  t.match([sim.run().rollout, sim.web.specVersion], [{ phase: 'paused', rollback: { to: 1 } }, 3])
})

t.test('a rollback skips versions that never proved themselves, and needs a good one', async (t) => {
  t.strictSame(new RolloutSimulation(five).deploy('v2').run(1_000).deploy('crashes').run().serving, all('v1'))
  const broken = new RolloutSimulation(five, { first: 'missing' }).deploy('crashes').run(10_000)
  t.match(broken.rollout, { phase: 'paused', reason: /no earlier version was good/ })
})

t.test('a service whose tasks regularly exit and restart is updated without a failure', async (t) => {
  const sim = new RolloutSimulation({ replicas: 3 }, { first: 'exits' }).deploy('exits', { task: { env: { A: '1' } } })
  t.equal(sim.run(30_000).rollout.phase, 'completed')
})

t.test('the loss of a node is no failure of the version', async (t) => {
  const sim = new RolloutSimulation(orders['start-first']).deploy('v2').run(1_000)
  sim.nodeState(sim.named('n1').id, 'down')
  t.strictSame([sim.run().rollout.phase, sim.serving], ['completed', all('v2')])
})

t.test('a failed pre-deploy task or a missing dependency replaces nothing', async (t) => {
  for (const [gate, failure] of [
    [{ preDeploy: { command: ['crashes'] } }, /the pre-deploy task failed/],
    [{ dependsOn: ['db'] }, /no progress for 60 s: waits for db/],
  ] as const) {
    const sim = new RolloutSimulation(five).deploy('v2', gate).run()
    t.match([sim.rollout, sim.tasks(sim.id).length], [{ phase: 'rolled-back', rollback: { failure } }, 5])
  }
})

t.test('a rollout waits for the rollout of its dependency, then for its pre-deploy task', async (t) => {
  const sim = new RolloutSimulation(five)
  const db = sim.service('db')
  sim.run().update(db, running('v2'))
  sim.deploy('v2', { dependsOn: ['db'], preDeploy: { command: ['exits'] } })
  t.match(sim.run(4_000).rollout.reason, /waits for db/)
  t.match([sim.run(2_000).rollout.reason, sim.serving], [/pre-deploy/, all('v1')])
  t.strictSame(sim.run().serving, all('v2'))
})

for (const [order, shape] of Object.entries({ 'start-first': served, 'stop-first': {} })) {
  t.test(`${order}: a slot that loses its node during the first trial restarts on its good version`, async (t) => {
    for (const command of ['hangs', 'v2']) {
      const sim = new RolloutSimulation({ replicas: 2, ...shape }).deploy(command).run(1_000)
      sim.apply(...stopOps(sim.tables, sim.named('n2').id))
      t.equal(sim.run(2_000).serving.at(-1), 'v1')
      t.strictSame(sim.run().serving, all(command === 'v2' ? 'v2' : 'v1', 2))
    }
  })
}

t.test('after a reboot of the only node during the first trial, only one slot tries the new version', async (t) => {
  for (const [order, shape] of Object.entries(orders)) {
    const sim = new RolloutSimulation({ ...shape, replicas: 3 }, { nodes: 1 }).deploy('hangs').run(1_000)
    const { id } = sim.named('n1')
    sim.apply(...stopOps(sim.tables, id))
    sim.run(5_000).nodeState(id, 'ready')
    t.strictSame(sim.run(2_000).serving, all('v1', order === 'stop-first' ? 2 : 3), order)
    t.strictSame(sim.run().serving, all('v1', 3))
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
        const sim = new RolloutSimulation({ ...shape, replicas: 3, placement: { maxPerNode: 1 } })
        const node = sim.inSlot(sim.id, slot)[0]?.node ?? ''
        if (loss === 'stop') sim.apply(...stopOps(sim.tables, node))
        else sim.nodeState(node, 'down')
        const { phase } = sim.run(1_000).deploy('v2').run().rollout
        sim.nodeState(node, 'ready')
        t.strictSame([phase, sim.run().serving], ['completed', all('v2', 3)], `${name}, ${loss} of slot ${slot}`)
      }
})

t.test('a waiting slot does not take the capacity that an update frees for another', async (t) => {
  const sim = new RolloutSimulation({ replicas: 3, placement: { maxPerNode: 1 } })
  sim.apply(...stopOps(sim.tables, sim.named('n1').id))
  sim.run(1_000).deploy('crashes').run()
  t.strictSame([...sim.tables.taskCounts(sim.id).pending], [2], 'the waiting slot is now one whose last node is up')
  t.strictSame([sim.deploy('v3').run().rollout.phase, sim.serving], ['completed', ['v3', 'v3']])
})

t.test('on a full cluster, a failed version leaves its capacity to the rollback and not to a waiting service', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } } }
  for (const command of ['crashes', 'missing', 'exits', 'hangs']) {
    const sim = new RolloutSimulation({ replicas: 1, task }, { nodes: 1, cpus: 1 })
    const other = sim.service('other', running('v1', { task }))
    sim.run(1_000).deploy(command).run()
    t.strictSame([sim.rollout.phase, sim.serving, sim.running(other)], ['rolled-back', ['v1'], []], command)
  }
})

t.test('on a full cluster, a task that is rejected again and again keeps its capacity for the fix', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } } }
  const sim = new RolloutSimulation({ replicas: 1, task, update: { onFailure: 'pause' } }, { nodes: 1, cpus: 1 })
  const other = sim.service('other', running('v1', { task }))
  sim.run(1_000).deploy('missing').run()
  t.strictSame([sim.rollout.phase, sim.deploy('v3').run().serving, sim.running(other)], ['paused', ['v3'], []])
})

t.test('a container that outlives its peer stays during the first trial, and during a pause', async (t) => {
  for (const isPaused of [false, true]) {
    const sim = new RolloutSimulation({ replicas: 2, task: { image: 'web' } }, { drivers: ['docker'] }).deploy('hangs').run(1_000)
    const [{ id }, [retained]] = [sim.named('n2'), sim.running(sim.id)]
    if (isPaused) sim.steer('pause')
    sim.apply({ op: 'node.status', id, state: 'down', message: 'stopped; its containers keep running' })
    sim.run(2_000).apply({ op: 'node.status', id, state: 'ready', message: '' })
    t.equal(retained?.node, id)
    t.strictSame(sim.run(2_000).running(sim.id), [retained])
  }
})

t.test(
  'a slot that loses its node while the first slot still pulls tries the new version only if the old one fails',
  async (t) => {
    // Columns: the old version's command, and the command that slot 2 runs after it has moved from n2 to n3.
    for (const [first, second] of [
      ['v1', 'v1'],
      ['missing n3', 'pulls'],
    ] as const) {
      const sim = new RolloutSimulation({ replicas: 2 }, { first })
      sim.apply({ op: 'node.update', id: sim.named('n1').id, availability: 'pause' })
      sim.deploy('pulls 1').run(1_000)
      sim.apply(...stopOps(sim.tables, sim.named('n2').id))
      t.equal(sim.run(30_000).serving[1], second, first)
      t.strictSame([sim.run().rollout.phase, sim.serving], ['completed', ['pulls', 'pulls']])
    }
  },
)

t.test('a lone replica that loses its node during a trial returns on its good version', async (t) => {
  const lost = (shape = {}): RolloutSimulation => {
    const sim = new RolloutSimulation({ ...served, replicas: 1, ...shape })
    const node = sim.running(sim.id)[0]?.node ?? ''
    for (const { id } of sim.tables.nodes()) if (id !== node) sim.apply({ op: 'node.update', id, availability: 'pause' })
    sim.deploy('hangs').run(1_000).nodeState(node, 'down')
    for (const { id } of sim.tables.nodes()) sim.apply({ op: 'node.update', id, availability: 'active' })
    return sim
  }
  const versionsIn = (sim: RolloutSimulation) =>
    sim.running(sim.id).flatMap(({ node = '', specVersion }) => (sim.tables.node(node)?.state === 'down' ? [] : specVersion))
  t.strictSame(versionsIn(lost().run(2_000)), [1])
  t.strictSame([lost().run().rollout.phase, lost().deploy('v3').run().serving], ['rolled-back', ['v3']])
  const stopped = lost().deploy('hangs', { replicas: 0 }).run(1_000).deploy('v3', { replicas: 1 }).run(400)
  t.strictSame(stopped.serving, ['v3'], 'but not after a scale to zero')
  const pinned = lost({ placement: { constraints: ['node.name==n1'] } })
  t.strictSame(versionsIn(pinned.deploy('v3', { placement: {} }).run(2_000)), [3], 'nor if only the new version fits elsewhere')
})

t.test('an update that waits for the capacity of a slowly stopping task is never reported as blocked', async (t) => {
  const task = { resources: { reserve: { cpus: 1 } }, stopGraceMs: 700_000 }
  const sim = new RolloutSimulation({ replicas: 1, task }, { nodes: 1, cpus: 1, first: 'streams' })
  const [reasons, apply] = [new Set<string>(), sim.apply.bind(sim)]
  sim.apply = (...ops) => {
    for (const op of ops) if (op.op === 'rollout.step') reasons.add(op.step.reason)
    return apply(...ops)
  }
  t.equal(sim.deploy('v2').run(700_000).rollout.phase, 'completed')
  t.strictSame([...reasons], [''])
})

t.test('one outage of an engine fails no version, even if it ends two attempts', async (t) => {
  // Columns: how two consecutive attempts end (`rejected` means before the task started), and the rollout's final phase.
  for (const [ends, phase] of [
    [['failed', 'rejected'], 'completed'],
    [['rejected', 'rejected'], 'completed'],
    [['failed', 'failed'], 'rolled-back'],
  ] as const) {
    const sim = new RolloutSimulation({ update: { order: 'stop-first' } }, { nodes: 1 }).deploy('v2').run(250)
    for (const state of ends) {
      const task = sim.inSlot(sim.id, 1).at(-1)?.handle ?? 0
      sim.apply({ op: 'tasks.observe', updates: [{ task, state, message: 'its Docker engine stopped or restarted' }] })
      sim.run(10)
    }
    t.equal(sim.run().rollout.phase, phase, ends.join(', then '))
  }
})

t.test('a version that kills the engine during every preparation fails', async (t) => {
  const sim = new RolloutSimulation({ update: { order: 'stop-first' } }, { nodes: 1 }).deploy('v2').run(250)
  for (let attempt = 0; attempt < 3; attempt++) {
    sim.nowMs += 10_000
    const task = sim.inSlot(sim.id, 1).at(-1)?.handle ?? 0
    sim.apply({
      op: 'tasks.observe',
      updates: [{ task, state: 'rejected', message: 'its Docker engine stopped or restarted' }],
    })
    sim.run(10)
  }
  t.equal(sim.run().rollout.phase, 'rolled-back')
})

t.test('an exit with 0 before a long restart delay does not replace a health check', async (t) => {
  const shape = { replicas: 1, restart: { delayMs: 60_000 }, task: { command: ['exits'], health: { command: ['true'] } } }
  const sim = new RolloutSimulation(shape, { first: 'exits' })
  const dependents = (['service_started', 'service_healthy'] as const).map((condition, at) =>
    sim.service(`app${at}`, { replicas: 1, dependsOn: [{ service: 'web', condition }] }),
  )
  sim.run(5_000)
  t.strictSame(
    dependents.map((id) => sim.running(id).length),
    [1, 0],
  )
})

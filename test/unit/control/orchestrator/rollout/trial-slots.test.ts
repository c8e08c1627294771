/**
 * Tests the trial of a new version, in which the first slots (replicas) run it before it counts as good. The rollout's record
 * lists them in `trialSlots`.
 *
 * `RolloutSimulation` starts a service with the command `v1`. `deploy(command)` updates it and `run(ms)` advances time. `serving`
 * lists the running tasks' commands, and `leastServing` is the fewest replicas seen. `hangs` never gets healthy, and `crashes`
 * fails after 3 s.
 */
import t from 'tap'
import { runsGoodProgram } from '../../../../../lib/control/orchestrator/program.js'
import { RolloutSimulation } from './simulation.js'

const shape = { replicas: 2, update: { order: 'stop-first' } } as const

t.test('the slots of a trial are added to a rollout that an old release began', async (t) => {
  const sim = new RolloutSimulation(shape).deploy('v2').run(1_000)
  const { trialSlots, ...rollout } = sim.rollout
  sim.tables.write({ kind: 'service', key: sim.id, record: { ...sim.web, rollout } })
  t.strictSame(sim.run(1).rollout.trialSlots, [1])
  t.strictSame([sim.run().rollout.phase, sim.leastServing], ['completed', 1])
})

t.test('a scale-down to one replica keeps a good task until the new version has passed', async (t) => {
  for (const command of ['hangs', 'crashes', 'v2']) {
    const sim = new RolloutSimulation({ ...shape, replicas: 3 }).deploy(command).run(600)
    sim.deploy(command, { replicas: 1 }).run()
    t.strictSame([sim.serving, sim.leastServing], [[command === 'v2' ? 'v2' : 'v1'], 1], command)
  }
})

t.test('a version runs a good program if its command and environment match those of a good version', async (t) => {
  const sim = new RolloutSimulation(shape)
  sim
    .deploy('v1', { task: { env: { A: '1' } } })
    .deploy('v1')
    .deploy('v2')
  // Only version 1 has run. Version 2 changes the environment, 3 equals 1 again, and 4 changes the command.
  t.strictSame(
    [1, 2, 3, 4].map((version) => runsGoodProgram(sim.tables, sim.web, version)),
    [true, false, true, false],
  )
})

for (const order of ['stop-first', 'start-first'] as const)
  t.test(`replicas that are added during a ${order} trial start on the good version`, async (t) => {
    for (const command of ['hangs', 'v2']) {
      const sim = new RolloutSimulation({ replicas: 2, update: { order } }).deploy(command).run(600)
      sim.deploy(command, { replicas: 4 }).run(1_000)
      t.strictSame(sim.serving.slice(-3), ['v1', 'v1', 'v1'], command)
      t.strictSame(sim.run().serving, new Array(4).fill(command === 'v2' ? 'v2' : 'v1'), command)
    }
  })

t.test('replicas that an update itself adds start on its version', async (t) => {
  const sim = new RolloutSimulation(shape).deploy('v2', { replicas: 4 }).run(1_000)
  t.strictSame(sim.serving.slice(-2), ['v2', 'v2'])
})

t.test('no second replica tries a version while the first has lost its node, and has a volume', async (t) => {
  for (const command of ['hangs', 'v2']) {
    const task = { image: 'db', mounts: [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }] } as const
    const sim = new RolloutSimulation({ ...shape, task }, { drivers: ['docker'] }).deploy(command).run(1_000)
    const node = [...sim.tables.tasksOfSlot(sim.id, 1)].at(-1)?.node ?? ''
    sim.apply({ op: 'node.status', id: node, state: 'down', message: '' })
    t.strictSame(sim.run(30_000).serving, ['v1'], command)
    t.match(sim.rollout.reason, /data-1/)
    sim.apply({ op: 'node.status', id: node, state: 'ready', message: '' })
    t.strictSame([sim.run().serving, sim.leastServing], [new Array(2).fill(command === 'v2' ? 'v2' : 'v1'), 1], command)
  }
})

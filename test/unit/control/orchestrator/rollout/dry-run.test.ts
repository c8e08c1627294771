/**
 * Tests plans: the dry runs that preview what a deploy or a drain would do.
 *
 * `RolloutSimulation` runs the service `web` with the command `v1` on n1 to n3, which have 8 CPUs each.
 * `specFor(command, changes)` builds a new spec, `deploy` applies one, and `run` advances time. `served` adds a port, which makes
 * start-first the default.
 */

import t from 'tap'
import { dryRun, dryRunDrain } from '../../../../../lib/control/orchestrator/index.js'
import type { ServiceSpec } from '../../../../../lib/model/spec/service.js'
import type { ServicePlan } from '../../../../../lib/model/tasks/service-plan.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { RolloutSimulation, served } from './simulation.js'

/**
 * Returns one plan for each spec. `missing` says whether a secret or network that does not exist is an error, or assumed to
 * exist.
 */
function plans({ tables, nowMs }: RolloutSimulation, specs: readonly ServiceSpec[], missing: 'refuse' | 'assume' = 'refuse') {
  const work = dryRun(tables.rows(), specs, { version: tables.version, nowMs, missing })
  for (let next = work.next(); ; next = work.next()) if (next.done) return next.value
}

const plan = (sim: RolloutSimulation, ...change: Parameters<RolloutSimulation['specFor']>) =>
  plans(sim, [sim.specFor(...change)])[0] as ServicePlan
/** One line for each step: its wave (steps of one wave run together), action, task, old node, new node and update order. */
const lines = ({ steps }: ServicePlan) =>
  steps.map(({ wave, action, task, from, to, order }) => [wave, action, task, from, to, order].filter(Boolean).join(' '))

t.test('a plan changes nothing, and predicts what the rollout then does', async (t) => {
  const sim = new RolloutSimulation({ replicas: 3, ...served })
  const before = [...sim.tables.rows()]
  const change = { replicas: 4, task: { env: { TOKEN: 'hidden' } }, placement: { constraints: ['node.hostname != host-n3'] } }
  const made = plan(sim, 'v2', change)
  t.strictSame([...sim.tables.rows()], before)
  t.match(made, { action: 'update', version: sim.web.version, leastRunning: 3, isCut: false, unplaced: undefined })
  t.strictSame(made.changes, [
    { path: 'mode.replicas', type: 'changed', from: 3, to: 4 },
    { path: 'task.command', type: 'changed', from: ['v1'], to: ['v2'] },
    { path: 'task.env.TOKEN', type: 'added' },
    { path: 'placement.constraints', type: 'added', to: change.placement.constraints },
  ])
  t.strictSame(lines(made), [
    '1 start web.4 n1',
    '2 replace web.1 n1 n1 start-first',
    '3 replace web.2 n2 n2 start-first',
    '3 move web.3 n3 n2 start-first',
  ])
  const nodes = sim
    .deploy('v2', change)
    .run()
    .running(sim.id)
    .map(({ node }) => sim.tables.node(node ?? '')?.name)
  t.strictSame(
    nodes,
    made.steps.toSorted((a, b) => a.slot - b.slot).map(({ to }) => to),
  )
  t.match(plan(sim, 'v2', change), { action: 'none', steps: { length: 0 }, changes: { length: 0 } })
})

t.test('the plan of a drain shows where each task goes, and which tasks no other node can take', async (t) => {
  const drainPlan = ({ tables, nowMs }: RolloutSimulation) => {
    const work = dryRunDrain(tables.rows(), tables.nodeByName('n1')!, { version: tables.version, nowMs, missing: 'refuse' })
    for (let next = work.next(); ; next = work.next()) if (next.done) return next.value
  }
  const sim = new RolloutSimulation({ replicas: 2, ...served })
  const before = [...sim.tables.rows()]
  const moved = { action: 'move', task: 'web.1', from: 'n1', to: 'n3', order: 'start-first' }
  t.match(drainPlan(sim), {
    length: 1,
    0: { name: 'web', steps: { length: 1, 0: moved }, leastRunning: 2, unplaced: undefined },
  })
  t.strictSame([...sim.tables.rows()], before)
  const [pinned] = drainPlan(new RolloutSimulation({ replicas: 1, placement: { constraints: ['node.hostname == host-n1'] } }))
  t.match(pinned, { steps: [{ action: 'stop', from: 'n1' }], leastRunning: 0, unplaced: { count: 1, why: /constraint/ } })
  const shared = new RolloutSimulation({ mode: 'global' })
  const api = { name: 'api', mode: { replicas: 3 }, task: { command: ['v1'] } }
  shared.apply(...resolveServiceOps(shared.tables, [{ op: 'service.create', id: 'zzzzzzzzzzzz', spec: api }]))
  shared.plan()
  t.strictSame(
    drainPlan(shared).map(({ name, steps }) => `${steps.map(({ action }) => action)} ${name}`),
    ['move api', 'stop web'],
    'a global task stops once the others have left',
  )
})

t.test('a plan shows stops and interruptions', async (t) => {
  const made = plan(new RolloutSimulation({ replicas: 2 }), 'v2', { replicas: 1 })
  t.strictSame([lines(made), made.leastRunning], [['1 stop web.2 n2', '1 replace web.1 n1 n1 stop-first'], 0])
})

t.test('a plan reports the tasks that cannot be placed, and suggests one change that lets them fit', async (t) => {
  const sim = new RolloutSimulation({ replicas: 2 }).drain('n3').run()
  const cpus = (cpus: number) => ({ task: { resources: { reserve: { cpus } } } })
  // Columns: the change to the spec, the number of tasks that fit nowhere, and the suggested remedy.
  for (const [shape, count, remedy] of [
    [
      { placement: { constraints: ['node.role == worker', 'node.labels.a == b'] } },
      2,
      /remove the constraint node.labels.a == b/,
    ],
    [{ replicas: 6, placement: { maxPerNode: 2 } }, 2, /raise placement.maxPerNode to 3$/],
    [cpus(9), 2, /lower task.resources.reserve.cpus to 8$/],
    [{ replicas: 4, ...cpus(8) }, 2, /lower task.resources.reserve.cpus to 4$/],
    [{ replicas: 3, ports: [{ target: 80, mode: 'host' }] }, 1, /activate node n3$/],
    [{ task: { driver: 'wasm' } }, 2, /add a node with the driver 'wasm'/],
  ] as const)
    t.match(plan(sim, 'v2', shape).unplaced, { count, why: /no suitable node/, remedy }, String(remedy))
})

t.test('the services of a stack compete for capacity, and may need what does not exist yet', async (t) => {
  const task = { command: ['x'], secrets: ['key'], networks: ['back'], resources: { reserve: { cpus: 8 } } }
  const specs = ['a', 'b'].map((name) => ({ name, task, mode: { replicas: 2 } }))
  t.match(plans(new RolloutSimulation({}), specs, 'assume'), [
    { action: 'create', version: 0, unplaced: undefined },
    { unplaced: { count: 1 } },
  ])
  t.throws(() => plans(new RolloutSimulation({}), specs), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('a long plan is truncated', async (t) => {
  t.match(plan(new RolloutSimulation({}), 'v1', { replicas: 1_200 }), { isCut: true, steps: { length: 1_000 } })
})

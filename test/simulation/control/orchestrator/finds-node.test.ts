// Tests that every replica ends up on a node that can run it, in random clusters where some nodes cannot. The scheduler finds
// that out only by trying.
//
// In the simulated `BenchCluster`, `pass` runs each planner once, `obey` moves tasks to their desired states, and `observe`
// reports a task's state.
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import type { RestartPolicy } from '../../../../lib/model/spec/service.js'
import { isTerminal, type Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster, type ServiceShape } from '../../../unit/control/orchestrator/bench-cluster.js'

interface ServiceCase {
  readonly replicas: number
  /** Whether node i can run the service. Nodes beyond the list cannot. */
  readonly able: readonly boolean[]
  readonly restart: RestartPolicy
  readonly spread: boolean
  readonly cpus: number
}

const serviceCase = (restart: fc.Arbitrary<RestartPolicy>): fc.Arbitrary<ServiceCase> =>
  fc.record({
    replicas: fc.integer({ min: 1, max: 8 }),
    able: fc.array(fc.boolean(), { maxLength: 24 }),
    restart,
    spread: fc.boolean(),
    cpus: fc.constantFrom(0, 0, 1),
  })

class Scenario {
  readonly cluster = new BenchCluster()
  readonly nodes: readonly string[]
  readonly services = new Map<string, ServiceCase>()
  readonly #end: 'rejected' | 'failed'

  constructor(nodes: number, demands: readonly ServiceCase[], end: 'rejected' | 'failed') {
    this.#end = end
    this.nodes = Array.from({ length: nodes }, (_, index) =>
      this.cluster.node(`n${String(index).padStart(2, '0')}`, { cpus: 64, labels: { rack: `r${index % 3}` } }),
    )
    for (const [index, demand] of demands.entries()) {
      const { replicas, restart, spread, cpus } = demand
      const shape: ServiceShape = {
        replicas,
        restart,
        placement: { spread: spread ? ['node.labels.rack'] : [] },
        task: { command: ['work'], ...(cpus > 0 && { resources: { reserve: { cpus } } }) },
      }
      this.services.set(this.cluster.service(`s${index}`, shape), demand)
    }
  }

  canRun({ node, service }: Task): boolean {
    return node !== undefined && this.services.get(service)?.able[this.nodes.indexOf(node)] === true
  }

  /** Ends every task on an unsuitable node, either by rejection or by an early failure. */
  #endMisplacedTasks(): boolean {
    const from = this.#end === 'rejected' ? 'assigned' : 'running'
    const hopeless = [...this.cluster.tables.tasks()].filter((task) => task.observed === from && !this.canRun(task))
    for (const task of hopeless) this.cluster.observe(task, this.#end)
    return hopeless.length > 0
  }

  /** Runs until nothing changes and returns the number of attempts. */
  run(): number {
    const { cluster } = this
    for (let round = 0; round < 5_000; round++) {
      const planned = cluster.pass().length > 0
      assert.deepEqual(cluster.planOnly(), [], 'planned twice, the second plan is empty')
      if (this.#endMisplacedTasks() || cluster.obey((task) => this.#end === 'failed' || this.canRun(task)) || planned) continue
      const wakeAtMs = cluster.wakeAtMs()
      if (wakeAtMs === undefined) return [...cluster.tables.tasks()].length
      cluster.nowMs = wakeAtMs
    }
    throw new Error('it never comes to rest')
  }

  check(): void {
    for (const [service, { replicas }] of this.services) {
      const running = this.cluster.running(service)
      assert.equal(running.length, replicas, 'every replica runs')
      assert.ok(running.every((task) => this.canRun(task)))
    }
    const before = [...this.cluster.tables.tasks()].filter(({ observed }) => !isTerminal(observed))
    this.cluster.nowMs += 3_600_000
    this.cluster.settle()
    const after = [...this.cluster.tables.tasks()].filter(({ observed }) => !isTerminal(observed))
    assert.deepEqual(after, before, 'no task moves afterwards')
  }
}

const anyPolicy: fc.Arbitrary<RestartPolicy> = fc.record({
  when: fc.constantFrom('any' as const, 'on-failure', 'none'),
  attemptsMax: fc.constantFrom(0, 1, 3),
  delayMs: fc.constantFrom(0, 100, 5_000),
})
const noLimit: fc.Arbitrary<RestartPolicy> = fc.record({ delayMs: fc.constantFrom(0, 100, 5_000) })

for (const [end, policy] of [
  ['rejected', anyPolicy],
  ['failed', noLimit],
] as const) {
  t.test(`where some nodes end a service's tasks as ${end}, each replica finds a node that runs it`, async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 24 }),
        fc.array(serviceCase(policy), { minLength: 1, maxLength: 3 }),
        (nodes, demands) => {
          const feasible = demands.filter(({ able }) => able.slice(0, nodes).includes(true))
          if (feasible.length === 0) return
          const scenario = new Scenario(nodes, feasible, end)
          scenario.run()
          scenario.check()
        },
      ),
      { numRuns: 150 },
    )
  })
}

t.test('a task that every node rejects is tried on each node, then as often as its policy allows', async (t) => {
  // Columns: the restart limit, the number of nodes, and the expected attempts: one per node or one more than the limit,
  // whichever is greater.
  for (const [attemptsMax, nodes, attempts] of [
    [3, 1, 4],
    [3, 2, 4],
    [3, 9, 9],
  ] as const) {
    const scenario = new Scenario(
      nodes,
      [{ replicas: 1, able: [], restart: { attemptsMax, delayMs: 100 }, spread: false, cpus: 0 }],
      'rejected',
    )
    t.equal(scenario.run(), attempts, `${attemptsMax} restarts, ${nodes} nodes`)
    scenario.cluster.nowMs += 24 * 3_600_000
    t.same(scenario.cluster.pass(), [], 'no further attempt follows')
  }
})

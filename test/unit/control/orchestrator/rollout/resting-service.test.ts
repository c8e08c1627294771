/**
 * Tests `isResting`, which lets the planner skip a service that needs no action. Skipped plans are published on the channel
 * `skippedPlans`, where `checkSkippedPlans` verifies that they are empty. `BenchCluster` is a simulated cluster; `settle` plans
 * and moves tasks to their desired states.
 */
import t from 'tap'
import { isResting, skippedPlans } from '../../../../../lib/control/orchestrator/rollout/resting-service.js'
import { instantReports } from '../../../../../lib/model/tasks/reports.js'
import { BenchCluster } from '../bench-cluster.js'
import { checkSkippedPlans } from './skipped-plans.js'

function settled() {
  const cluster = new BenchCluster()
  const [node, id] = [cluster.node('n1'), cluster.service('web', { replicas: 2 })]
  cluster.settleWithin()
  // `reports` says up to what time each node has reported on its tasks. With `instantReports`, all are up to date.
  const rests = (reports = instantReports) => isResting(cluster.tables, cluster.tables.service(id)!, cluster.nowMs, reports)
  return { cluster, node, id, rests }
}

t.test('a service rests until something happens to it', async (t) => {
  const events: Record<string, (fixture: ReturnType<typeof settled>) => void> = {
    scale: ({ cluster, id }) => cluster.update(id, { replicas: 3 }),
    update: ({ cluster, id }) => cluster.update(id, { replicas: 2, task: { command: ['other'] } }),
    crash: ({ cluster, id }) => cluster.observe(cluster.running(id)[0]!, 'failed'),
    'lost node': ({ cluster, node }) => cluster.nodeState(node, 'down'),
    drain: ({ cluster, node }) => cluster.apply({ op: 'node.update', id: node, availability: 'drain' }),
  }
  for (const [name, happen] of Object.entries(events)) {
    const fixture = settled()
    t.ok(fixture.rests())
    happen(fixture)
    t.notOk(fixture.rests(), name)
  }
})

t.test('a new replica rests only after its node has reported on the monitor period', async (t) => {
  const { cluster, id, rests } = settled()
  cluster.update(id, { replicas: 3 })
  cluster.settle()
  // The monitor period is the time for which a new task must run before it counts as successful.
  const startedMs = cluster.nowMs
  t.notOk(rests())
  cluster.nowMs += 60_000
  t.notOk(rests({ ...instantReports, reportedUntilMs: () => startedMs }))
  t.ok(rests())
})

t.test('the cross-check receives skipped plans, and fails if one sets a timer', async (t) => {
  const { cluster } = settled()
  const failures: string[] = []
  let skipped = 0
  const count = (): void => void skipped++
  skippedPlans.subscribe(count)
  t.teardown(() => skippedPlans.unsubscribe(count))
  using _check = checkSkippedPlans((message) => failures.push(message))
  cluster.planOnly()
  t.same([skipped, failures], [1, []])
  skippedPlans.publish([{ ops: [], wakeAtMs: 1 }])
  t.equal(failures.length, 1)
})

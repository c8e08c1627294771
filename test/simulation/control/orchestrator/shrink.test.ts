/**
 * Tests which slots (replicas) a scale-down removes. A task counts as stable once it has run for `provenMs`.
 *
 * In the simulated `BenchCluster`, `observe` reports a task's state, `settle` plans and moves tasks to their desired states, and
 * `settleWithin` also advances time.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { progressOfService } from '../../../../lib/control/client/follow/progress.js'
import { presentService, presentTask } from '../../../../lib/control/manager/api/present/present.js'
import { isCurrent, retryFailedOps, slotEnd } from '../../../../lib/control/orchestrator/index.js'
import { provenMs } from '../../../../lib/control/orchestrator/shrink.js'
import { isTerminal, type Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster } from '../../../unit/control/orchestrator/bench-cluster.js'

const slots = (tasks: readonly Task[]): number[] => tasks.map(({ slot }) => slot)

t.test('a scale-down keeps all newly started tasks until it is known which are stable', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(1)
  const web = cluster.service('web', { replicas: 3, restart: { attemptsMax: 1 } })
  cluster.settle()
  cluster.update(web, { replicas: 2 })
  cluster.settle()
  t.same(slots(cluster.running(web)), [1, 2, 3])
  t.equal(cluster.wakeAtMs(), cluster.nowMs + provenMs)

  cluster.nowMs += 500
  cluster.observe(cluster.inSlot(web, 2)[0] as Task, 'failed')
  cluster.settle()
  t.same(slots(cluster.running(web)), [1, 3], 'at once when one has failed')
})

t.test('among stable tasks the highest slot is removed', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(1)
  const web = cluster.service('web', { replicas: 3 })
  cluster.settle()
  cluster.update(web, { replicas: 2 })
  cluster.settleWithin(provenMs)
  t.same(slots(cluster.running(web)), [1, 2])
})

t.test('a scale-down does not wait where there is nothing to choose', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(1, { cpus: 2 })
  const task = { command: ['true'], resources: { reserve: { cpus: 1 } } }
  const web = cluster.service('web', { replicas: 4, task })
  cluster.settle()
  cluster.update(web, { replicas: 2, task })
  cluster.settle()
  t.same(slots(cluster.meantToRun(web)), [1, 2], 'the others have no node')
  cluster.update(web, { replicas: 0, task })
  cluster.settle()
  t.same(cluster.tasks(web), [])
})

/**
 * The progress that a client waiting for the service would see. `isReached` ends its wait, and `exhausted` (a task with no
 * restart attempts left) fails it.
 */
function clientProgressOf({ tables }: BenchCluster, id: string): ReturnType<typeof progressOfService> {
  const service = tables.service(id)
  assert.ok(service !== undefined)
  const presentContext = {
    leaderNode: () => undefined,
    raftRole: () => undefined,
    load: () => undefined,
    pendingReason: () => undefined,
    current: isCurrent,
    slotEnd: (_: unknown, task: Task) => {
      const end = isTerminal(task.observed) ? slotEnd(tables, id, task.slot) : undefined
      return end?.task.handle === task.handle ? end.kind : undefined
    },
  }
  const tasks = [...tables.tasksOfService(id)].map((task) => presentTask(tables, task, presentContext))
  return progressOfService(presentService(tables, service), tasks)
}

const scenario = fc.record({
  nodes: fc.integer({ min: 1, max: 3 }),
  good: fc.integer({ min: 1, max: 4 }),
  /** The positions of the slots whose process exits soon after each start. */
  bad: fc.uniqueArray(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 2 }),
  attemptsMax: fc.integer({ min: 1, max: 3 }),
  delayMs: fc.constantFrom(0, 50, 5_000),
  /** The time from a task's start to the report of its exit. */
  uptimeMs: fc.integer({ min: 0, max: provenMs - 100 }),
  scaledAtMs: fc.oneof(fc.integer({ min: 0, max: 3_000 }), fc.integer({ min: 0, max: 30_000 })),
  stepMs: fc.integer({ min: 20, max: 90 }),
})

t.test('a scale-down at any moment keeps the slots that run well, and reports no failure', async () => {
  await fc.assert(
    fc.property(scenario, ({ nodes, good, bad, attemptsMax, delayMs, uptimeMs, scaledAtMs, stepMs }) => {
      const cluster = new BenchCluster()
      cluster.nodes(nodes)
      const replicas = good + bad.length
      const isBad = (slot: number): boolean => bad.some((each) => ((each - 1) % replicas) + 1 === slot)
      const goodSlots = Array.from({ length: replicas }, (_, index) => index + 1).filter((slot) => !isBad(slot))
      const restart = { attemptsMax, delayMs }
      const web = cluster.service('web', { replicas, restart })
      cluster.settle()
      const beganMs = cluster.nowMs
      let isScaled = false
      for (let idleSteps = 0; idleSteps < 3;) {
        if (!isScaled && cluster.nowMs >= beganMs + scaledAtMs) {
          cluster.update(web, { replicas: goodSlots.length, restart })
          // Also retry the failed slots, as a deploy does.
          const again = retryFailedOps(cluster.tables, web)
          if (again.length > 0) cluster.apply(...again)
          isScaled = true
        }
        if (isScaled) assert.equal(clientProgressOf(cluster, web).exhausted, undefined)
        cluster.settle()
        for (const task of cluster.running(web))
          if (isBad(task.slot) && cluster.nowMs >= task.observedAtMs + uptimeMs) cluster.observe(task, 'failed')
        if (isScaled) assert.equal(clientProgressOf(cluster, web).exhausted, undefined)
        cluster.nowMs += stepMs
        idleSteps = isScaled && clientProgressOf(cluster, web).isReached ? idleSteps + 1 : 0
        assert.ok(cluster.nowMs < beganMs + scaledAtMs + 20_000, 'the scale-down finishes within 20 s')
      }
      assert.deepEqual(slots(cluster.running(web)), goodSlots)
    }),
    { numRuns: 300 },
  )
})

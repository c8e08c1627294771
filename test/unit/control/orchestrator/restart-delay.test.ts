/**
 * Tests the backoff between restarts of a task. In the simulated `BenchCluster`, `observe` reports a task's state, `plan` runs
 * the planners, and `settleWithin` advances time until nothing is left to do. A task whose desired state is `ready` may prepare
 * but not start.
 */
import t from 'tap'
import type { RestartPolicy } from '../../../../lib/model/spec/service.js'
import type { Task, TaskState } from '../../../../lib/model/tasks/task.js'
import { BenchCluster } from './bench-cluster.js'

/**
 * Ends the task in the state `end`, once after each of the `uptimes`. Returns the delays between each end and the next start.
 * `latencyMs` passes before the leader plans.
 */
function restartDelays(restart: RestartPolicy, uptimes: readonly number[], end: TaskState = 'failed', latencyMs = 0): number[] {
  const cluster = new BenchCluster()
  cluster.nodes(1)
  const web = cluster.service('web', { restart })
  cluster.settle()
  return uptimes.map((uptimeMs) => {
    cluster.nowMs += uptimeMs
    const endedMs = cluster.nowMs
    cluster.observe(cluster.inSlot(web, 1).at(-1) as Task, end)
    cluster.nowMs += latencyMs
    for (cluster.settle(); cluster.running(web).length === 0; cluster.settle()) cluster.nowMs = cluster.wakeAtMs() as number
    return cluster.nowMs - endedMs
  })
}

const times = (count: number, ms: number): number[] => Array.from({ length: count }, () => ms)

t.test('without attemptsMax, delays double up to a minute, and reset after a minute of running', async (t) => {
  t.same(restartDelays({}, times(6, 100)), [5_000, 10_000, 20_000, 40_000, 60_000, 60_000])
  t.same(restartDelays({}, [100, 100, 60_000, 100]), [5_000, 10_000, 5_000, 10_000])
  t.same(restartDelays({ delayMs: 1_000 }, times(8, 59_000)), [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000])
})

t.test('delays are never below the configured delay', async (t) => {
  t.same(restartDelays({ delayMs: 300_000 }, times(3, 100)), [300_000, 300_000, 300_000])
  t.same(restartDelays({ delayMs: 45_000 }, times(3, 100)), [45_000, 60_000, 60_000])
})

t.test('a delay of 0 grows too, so that a crash loop cannot fill the log', async (t) => {
  t.same(restartDelays({ delayMs: 0 }, times(5, 10)), [0, 100, 200, 400, 800])
})

t.test('the delay is constant with attemptsMax, and after a task that completed', async (t) => {
  t.same(restartDelays({ delayMs: 1_000, attemptsMax: 9 }, times(4, 100)), times(4, 1_000))
  t.same(restartDelays({ delayMs: 1_000 }, times(4, 100), 'complete'), times(4, 1_000))
})

t.test('delays grow as well where planning is slow, and under each new leader', async (t) => {
  t.same(restartDelays({ delayMs: 1_000 }, times(5, 100), 'failed', 300), [1_000, 2_000, 4_000, 8_000, 16_000])
})

t.test('after a rejection, a task starts as soon as it is prepared', async (t) => {
  // Columns: how the first task ends (`rejected` means that it never started), and the desired state of its prepared replacement.
  for (const [end, desired] of [
    ['rejected', 'running'],
    ['failed', 'ready'],
  ] as const) {
    const cluster = new BenchCluster()
    cluster.nodes(1)
    const web = cluster.service('web', {})
    const newest = (): Task => cluster.inSlot(web, 1).at(-1) as Task
    cluster.plan()
    cluster.observe(newest(), end)
    cluster.plan()
    t.equal(newest().desired, 'ready')
    cluster.observe(newest(), 'ready')
    cluster.plan()
    t.equal(newest().desired, desired, end)
  }
})

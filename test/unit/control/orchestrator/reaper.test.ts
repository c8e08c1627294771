/**
 * Tests the reaper, which trims the task history of each slot (replica) and marks tasks as orphaned when their node has been down
 * for a day.
 *
 * In the simulated `BenchCluster`, `plan` runs the planners, and `settle` also moves tasks to their desired states. `picture`
 * lists tasks as `slot.generation desired observed`. `silence` is how long the leader has had no contact with a node.
 */
import t from 'tap'
import { orphanAfterMs } from '../../../../lib/control/orchestrator/reaper.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster, type ServiceShape } from './bench-cluster.js'

/**
 * A one-node cluster that keeps `taskHistory` ended tasks per slot, and whose only replica has failed `crashes` times. Each
 * restart is a new task with the next generation.
 */
function crashing(taskHistory: number, crashes: number, shape: ServiceShape = { restart: { delayMs: 0 } }) {
  const cluster = new BenchCluster({ taskHistory })
  cluster.nodes(1)
  const web = cluster.service('web', shape)
  cluster.settle()
  for (let crash = 0; crash < crashes; crash++) {
    cluster.observe(cluster.inSlot(web, 1).at(-1) as Task, 'failed')
    cluster.nowMs += 1
    cluster.settleWithin()
  }
  return { cluster, web }
}

const generations = (cluster: BenchCluster, web: string): number[] => cluster.inSlot(web, 1).map(({ generation }) => generation)

t.test('each slot keeps its newest ended tasks, up to taskHistory', async (t) => {
  const { cluster, web } = crashing(3, 6)
  t.same(generations(cluster, web), [4, 5, 6, 7])
})

t.test('a history limit of 0 keeps only running tasks', async (t) => {
  const { cluster, web } = crashing(0, 3)
  t.same(generations(cluster, web), [3, 4], 'the last failure on each node is kept until the new task has run for a minute')
  cluster.settleWithin()
  t.same(generations(cluster, web), [4])
})

t.test('the last task of an ended slot is kept, even with a history limit of 0', async (t) => {
  const { cluster, web } = crashing(0, 3, { restart: { delayMs: 0, attemptsMax: 2 } })
  t.same(generations(cluster, web), [1, 2, 3], 'the tasks needed to count attempts are kept too')
  const finished = crashing(0, 1, { restart: { when: 'none' } })
  t.same(generations(finished.cluster, finished.web), [1])
})

t.test('attempts of an older spec version are not kept for counting', async (t) => {
  const { cluster, web } = crashing(1, 2, { restart: { delayMs: 0, attemptsMax: 5 } })
  t.same(generations(cluster, web), [1, 2, 3])
  cluster.update(web, { restart: { delayMs: 0, attemptsMax: 5 }, task: { command: ['v2'] } })
  cluster.settle()
  t.same(generations(cluster, web), [3, 4])
})

t.test('a task to be removed stays until it has ended', async (t) => {
  const { cluster, web } = crashing(5, 1)
  cluster.update(web, { replicas: 0 })
  cluster.plan()
  t.same(cluster.picture(web), ['1.2 remove running'])
  cluster.settle()
  t.same(cluster.picture(web), [])
})

t.test('on a down node, a task to be removed waits for the node to return', async (t) => {
  const { cluster, web } = crashing(5, 0)
  cluster.settleWithin()
  const [node] = [...cluster.tables.nodes()].map(({ id }) => id) as [string]
  cluster.nodeState(node, 'down')
  cluster.apply({ op: 'service.remove', id: web })
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 remove running'])
  cluster.nodeState(node, 'ready')
  cluster.settle()
  t.equal(cluster.tables.taskCount(), 0)
})

t.test('tasks on a down node are orphaned after 24 hours, not earlier', async (t) => {
  const { cluster, web } = crashing(5, 0)
  cluster.settleWithin()
  const [node] = [...cluster.tables.nodes()].map(({ id }) => id) as [string]
  cluster.nodeState(node, 'down')
  const downMs = cluster.nowMs
  cluster.silence = () => cluster.nowMs - downMs
  cluster.settleWithin(1_000)
  t.same(cluster.picture(web), ['1.1 running running', '1.2 running pending'])
  t.equal(cluster.wakeAtMs(), downMs + orphanAfterMs)
  cluster.nowMs = downMs + orphanAfterMs - 1
  t.same(cluster.pass(), [])
  cluster.nowMs++
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 shutdown orphaned', '1.2 running pending'])
})

t.test('a wall clock jump of a day orphans no task of a node that made contact within the hour', async (t) => {
  const { cluster, web } = crashing(5, 0)
  cluster.settleWithin()
  const [node] = [...cluster.tables.nodes()].map(({ id }) => id) as [string]
  cluster.nodeState(node, 'down')
  let silenceMs = 60_000
  cluster.silence = () => silenceMs
  cluster.nowMs += orphanAfterMs
  cluster.settleWithin(1_000)
  t.same(cluster.picture(web), ['1.1 running running', '1.2 running pending'])
  t.equal(cluster.wakeAtMs(), cluster.nowMs + 59 * 60_000)
  silenceMs = 60 * 60_000
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 shutdown orphaned', '1.2 running pending'])
})

t.test('tasks are orphaned after a day even if the wall clock was a year ahead when their node went down', async (t) => {
  const { cluster, web } = crashing(5, 0)
  cluster.settleWithin()
  const [node] = [...cluster.tables.nodes()].map(({ id }) => id) as [string]
  cluster.shiftWallClock(365 * orphanAfterMs)
  cluster.nodeState(node, 'down')
  cluster.shiftWallClock(-365 * orphanAfterMs)
  cluster.nowMs += orphanAfterMs
  let silenceMs = 60_000
  cluster.silence = () => silenceMs
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 running running', '1.2 running pending'])
  silenceMs = 60 * 60_000
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 shutdown orphaned', '1.2 running pending'])
})

t.test('tasks of a removed service on a removed node are forgotten', async (t) => {
  const { cluster, web } = crashing(5, 0)
  cluster.settleWithin()
  const [node] = [...cluster.tables.nodes()].map(({ id }) => id) as [string]
  cluster.apply({ op: 'service.remove', id: web }, { op: 'node.remove', id: node })
  cluster.plan()
  t.equal(cluster.tables.taskCount(), 0)
})

t.test('attempts that have left the restart window are not kept beyond the history limit', async (t) => {
  const shape = { restart: { delayMs: 0, attemptsMax: 1_000, windowMs: 10 } }
  const { cluster, web } = crashing(2, 100, shape)
  t.ok(generations(cluster, web).length <= 14, `${generations(cluster, web).length} tasks are kept`)
})

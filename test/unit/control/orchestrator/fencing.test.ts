/**
 * Tests that the replacement of a self-fencing task starts only when that task has certainly stopped. A node stops such a task by
 * itself after `selfFenceAfterMs` without contact with the leader.
 *
 * In the simulated `BenchCluster`, `plan` runs the planners, `obey` moves tasks to their desired states, and `settle` repeats
 * both. `picture` lists tasks as `slot.generation desired observed`.
 */
import t from 'tap'
import { fencedAfterMs } from '../../../../lib/control/orchestrator/index.js'
import { plainTask } from '../../../../lib/lab/testing/plain-task.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster, type ServiceShape } from './bench-cluster.js'

const task = { command: ['x'], selfFenceAfterMs: 20_000, stopGraceMs: 1_000 }
/** 20 s + 1 s on a clock that is 1% slow, measured on a clock that is 1% fast, plus 2 s for the kill. */
const fenceWaitMs = 23_425

interface SingleTaskCluster {
  readonly cluster: BenchCluster
  readonly web: string
  /** The service's only task, which is running. */
  readonly first: Task
  readonly node: string
  /** Cuts the task's node off from the leader, starting now. */
  cut(): void
  pass(ms: number): void
  /** True if the replacement's desired state is `running`. */
  starts(): boolean
}

function singleTaskCluster(shape: ServiceShape = {}, taskHistory?: number): SingleTaskCluster {
  const cluster = new BenchCluster(taskHistory === undefined ? {} : { taskHistory })
  cluster.node('a')
  const web = cluster.service('web', { replicas: 1, task, ...shape })
  cluster.settle()
  cluster.node('b')
  const first = cluster.running(web)[0] as Task
  const node = first.node as string
  let cutAtMs: number | undefined
  // `silence` tells the planners how long the leader has had no contact with a node.
  cluster.silence = (id) => (id === node && cutAtMs !== undefined ? cluster.nowMs - cutAtMs : 0)
  return {
    cluster,
    web,
    first,
    node,
    cut: () => {
      cutAtMs = cluster.nowMs
    },
    pass: (ms) => {
      cluster.nowMs += ms
      cluster.settle()
    },
    starts: () => cluster.tasks(web).some(({ generation, desired }) => generation > first.generation && desired === 'running'),
  }
}

t.test('the wait covers the fence timeout, the grace period, clock drift and the kill', async (t) => {
  t.equal(fencedAfterMs({ ...plainTask, stopGraceMs: 1_000 }, 20_000), fenceWaitMs)
  for (const [drift, own] of [
    [0.99, 1.01],
    [1, 1.01],
    [0.99, 1],
  ] as const)
    t.ok(fenceWaitMs / own > 21_000 / drift, `the worker's clock at ${drift}, ours at ${own}`)
})

t.test('the replacement of a task on a down node prepares early and starts when the fence expires', async (t) => {
  const { cluster, web, node, cut, pass, starts } = singleTaskCluster()
  cut()
  cluster.nowMs += 8_000
  cluster.nodeState(node, 'down')
  cluster.settle()
  t.same(cluster.picture(web), ['1.1 running running', '1.2 ready ready'])
  t.equal(cluster.wakeAtMs(), cluster.nowMs - 8_000 + fenceWaitMs, 'the planner wakes when the wait ends')
  pass(fenceWaitMs - 8_001)
  t.notOk(starts())
  pass(1)
  t.ok(starts())
})

t.test('a task without self-fencing is replaced at once', async (t) => {
  const { cluster, node, starts } = singleTaskCluster({ task: { command: ['x'] } })
  cluster.nodeState(node, 'down')
  cluster.settle()
  t.ok(starts())
})

t.test('a new leader counts silence from the start of its term', async (t) => {
  const { cluster, node, pass, starts } = singleTaskCluster()
  cluster.nodeState(node, 'down')
  pass(fenceWaitMs - 1)
  const beganAtMs = cluster.nowMs
  cluster.silence = () => cluster.nowMs - beganAtMs
  pass(fenceWaitMs - 1)
  t.notOk(starts())
  pass(1)
  t.ok(starts())
})

t.test('a wall clock that is set ahead by a day starts nothing', async (t) => {
  const { cluster, node, cut, starts } = singleTaskCluster()
  cut()
  cluster.nodeState(node, 'down')
  cluster.settle()
  const silent = cluster.silence(node)
  cluster.silence = () => silent
  cluster.nowMs += 86_400_000
  cluster.settle()
  t.notOk(starts())
})

t.test('the node’s report that the task has stopped ends the wait', async (t) => {
  const { cluster, node, first, cut, pass, starts } = singleTaskCluster({ restart: { delayMs: 0 } })
  cut()
  cluster.nodeState(node, 'down')
  cluster.settle()
  t.notOk(starts())
  cluster.observe(first, 'shutdown', 'fenced')
  pass(1)
  t.ok(starts())
})

t.test('if the node returns before the fence expires, the task continues and its replacement is removed', async (t) => {
  const { cluster, web, node, cut, pass } = singleTaskCluster()
  cut()
  cluster.nodeState(node, 'down')
  pass(fenceWaitMs - 1_000)
  cluster.silence = () => 0
  cluster.nodeState(node, 'ready')
  cluster.settle()
  t.same(cluster.picture(web), ['1.1 running running'])
})

t.test('the same wait applies if the node is drained, or the service updated, while the node is unresponsive', async (t) => {
  for (const change of ['drain', 'update'] as const) {
    const { cluster, web, node, cut, pass, starts } = singleTaskCluster()
    cut()
    cluster.nodeState(node, 'degraded')
    if (change === 'drain') cluster.apply({ op: 'node.update', id: node, availability: 'drain' })
    else cluster.update(web, { replicas: 1, task: { ...task, command: ['y'] } })
    const isOnOtherNode = (task: Task): boolean => task.node !== node
    cluster.plan()
    for (let at = 0; at < fenceWaitMs - 1; at += 1_000) {
      t.notOk(starts(), `${change} after ${at} ms`)
      cluster.nowMs += Math.min(1_000, fenceWaitMs - 1 - at)
      cluster.plan()
      cluster.obey(isOnOtherNode)
      cluster.plan()
    }
    t.notOk(starts(), change)
    // The usual one-minute wait for a predecessor also applies, because the node is not down.
    pass(60_000)
    t.ok(starts(), change)
  }
})

t.test('on a reachable node, only a self-fencing predecessor is waited for indefinitely', async (t) => {
  for (const isFenced of [true, false]) {
    const { cluster, web, node, starts } = singleTaskCluster({ task: isFenced ? task : { command: ['x'], stopGraceMs: 1_000 } })
    cluster.apply({ op: 'node.update', id: node, availability: 'drain' })
    const obeys = (task: Task): boolean => task.node !== node
    cluster.plan()
    for (let minute = 0; minute < 10; minute++) {
      cluster.nowMs += 60_000
      cluster.obey(obeys)
      cluster.plan()
    }
    t.equal(starts(), !isFenced)
    cluster.settle()
    t.ok(starts(), 'the replacement starts once its predecessor has stopped')
    t.equal(cluster.running(web).length, 1)
  }
})

t.test('the fence still applies after a forced node removal, whatever the history limit', async (t) => {
  for (const taskHistory of [undefined, 0]) {
    const { cluster, node, cut, pass, starts } = singleTaskCluster({}, taskHistory)
    cut()
    cluster.nowMs += 5_000
    cluster.apply({ op: 'node.remove', id: node })
    cluster.settle()
    for (const ms of [1_000, 10_000, fenceWaitMs - 16_001]) {
      pass(ms)
      t.notOk(starts())
    }
    pass(1)
    t.ok(starts())
  }
})

t.test('a slot that is scaled away and back waits for its earlier task', async (t) => {
  const { cluster, web, node, cut, pass, starts } = singleTaskCluster()
  cut()
  cluster.nodeState(node, 'down')
  cluster.settle()
  cluster.update(web, { replicas: 0, task })
  cluster.settle()
  cluster.update(web, { replicas: 1, task })
  cluster.settle()
  t.notOk(starts())
  pass(fenceWaitMs)
  t.ok(starts())
})

t.test('fencing follows the task’s own spec version, not the current spec', async (t) => {
  const { cluster, web, node, cut, pass, starts } = singleTaskCluster()
  cut()
  cluster.nodeState(node, 'down')
  cluster.update(web, { replicas: 1, task: { command: ['x'] } })
  cluster.settle()
  t.notOk(starts())
  pass(fenceWaitMs)
  t.ok(starts())
})

t.test('a self-fencing task on an unsuitable node is shut down rather than marked rejected', async (t) => {
  const { cluster, web, node, first, starts } = singleTaskCluster({ placement: { constraints: ['node.labels.disk != hdd'] } })
  cluster.apply({ op: 'node.update', id: node, labels: { disk: 'hdd' } })
  const obeys = (task: Task): boolean => task.node !== node
  cluster.plan()
  cluster.obey(obeys)
  cluster.plan()
  t.match(cluster.inSlot(web, 1)[0], { desired: 'shutdown', observed: 'running' })
  t.notOk(starts())
  cluster.observe(first, 'shutdown')
  cluster.settle()
  t.ok(starts())
})

t.test('a node that returns after more than a day does not block its former slots', async (t) => {
  const { cluster, web, node, cut, pass } = singleTaskCluster()
  cut()
  cluster.nodeState(node, 'down')
  for (let hour = 0; hour < 25; hour++) pass(3_600_000)
  t.ok(cluster.tasks(web).some(({ observed }) => observed === 'orphaned'))
  cluster.silence = () => 0
  cluster.nodeState(node, 'ready')
  pass(1_000)
  const running = cluster.running(web)[0] as Task
  cluster.observe(running, 'failed')
  for (let second = 0; second < 60; second++) pass(1_000)
  t.equal(cluster.running(web).length, 1)
})

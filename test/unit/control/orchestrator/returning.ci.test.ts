/**
 * Tests whether a task continues or gives way to its replacement when its node returns after being down.
 *
 * In the simulated `BenchCluster`, `observe` reports a task's state, `plan` runs the planners, and `settle` also moves tasks to
 * their desired states. `picture` lists tasks as `slot.generation desired observed`; a slot is one replica.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import type { Task, TaskState } from '../../../../lib/model/tasks/task.js'
import { BenchCluster, type ServiceShape } from './bench-cluster.js'

interface Lost {
  readonly cluster: BenchCluster
  readonly web: string
  /** The node that is down, with the only task. */
  readonly node: string
}

/** A service whose only task is on a node that went down. Its replacement has reached the state `until`. */
function lost(until: TaskState, shape: ServiceShape = {}): Lost {
  const cluster = new BenchCluster()
  cluster.node('a')
  const web = cluster.service('web', { replicas: 1, ...shape })
  cluster.settle()
  const node = cluster.meantToRun(web)[0]?.node as string
  if (until !== 'pending') cluster.node('b')
  cluster.nodeState(node, 'down')
  cluster.plan()
  if (until !== 'pending' && until !== 'assigned') cluster.observe(cluster.meantToRun(web)[0] as Task, until)
  return { cluster, web, node }
}

const returns: readonly (readonly [TaskState, 'goes on' | 'is stopped'])[] = [
  ['pending', 'goes on'],
  ['assigned', 'goes on'],
  ['preparing', 'goes on'],
  ['starting', 'goes on'],
  ['running', 'is stopped'],
]
for (const [replacement, outcome] of returns) {
  t.test(`a task whose node returns while its replacement is ${replacement} ${outcome}`, async (t) => {
    const { cluster, web, node } = lost(replacement)
    cluster.nodeState(node, 'ready')
    cluster.settle()
    const [task] = cluster.running(web)
    t.equal(cluster.running(web).length, 1)
    t.equal(task?.generation, outcome === 'goes on' ? 1 : 2)
    if (outcome === 'goes on') t.same(cluster.picture(web), ['1.1 running running'], 'and its replacement leaves no trace')
    else t.match(cluster.inSlot(web, 1)[0], { desired: 'shutdown', observed: 'shutdown' })
  })
}

t.test('a running replacement shuts down the old task while its node is still down', async (t) => {
  const { cluster, web, node } = lost('running')
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 shutdown running', '1.2 running running'])
  cluster.nodeState(node, 'ready')
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 shutdown running', '1.2 running running'])
})

t.test('a task that ended while its node was down is not revived', async (t) => {
  const { cluster, web, node } = lost('preparing')
  cluster.observe(cluster.inSlot(web, 1)[0] as Task, 'failed', 'the peer restarted')
  cluster.nodeState(node, 'ready')
  cluster.settle()
  t.same(cluster.picture(web), ['1.1 shutdown failed', '1.2 running running'])
})

t.test('a task that continues after its node returns, and later fails, follows the usual restart policy', async (t) => {
  const { cluster, web, node } = lost('preparing', { restart: { delayMs: 5_000, attemptsMax: 1 } })
  cluster.nodeState(node, 'ready')
  cluster.plan()
  cluster.observe(cluster.inSlot(web, 1)[0] as Task, 'failed')
  const failedMs = cluster.nowMs
  cluster.settle()
  const next = cluster.meantToRun(web)[0] as Task
  t.equal(next.startAfterMs, failedMs + 5_000, 'with the delay')
  cluster.nowMs += 5_000
  cluster.settle()
  cluster.observe(next, 'failed')
  cluster.settle()
  t.equal(cluster.meantToRun(web).length, 0, 'and its failure counted as an attempt')
})

t.test('an outdated, drained or removed task does not continue when its node returns', async (t) => {
  const updated = lost('pending')
  updated.cluster.update(updated.web, { replicas: 1, task: { command: ['next'] } })
  updated.cluster.plan()
  t.match(updated.cluster.inSlot(updated.web, 1)[0], { desired: 'shutdown' })

  const drained = lost('pending')
  drained.cluster.apply({ op: 'node.update', id: drained.node, availability: 'drain' })
  drained.cluster.plan()
  t.match(drained.cluster.inSlot(drained.web, 1)[0], { desired: 'shutdown' })

  const scaled = lost('pending')
  scaled.cluster.update(scaled.web, { replicas: 0 })
  scaled.cluster.plan()
  t.match(scaled.cluster.inSlot(scaled.web, 1)[0], { desired: 'remove' })
})

t.test('a slot that loses two nodes keeps both attempts, and continues with the first to return', async (t) => {
  const { cluster, web, node } = lost('running')
  const second = cluster.meantToRun(web)[0] as Task
  cluster.nodeState(second.node as string, 'down')
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 running running', '1.2 running running', '1.3 ready pending'])
  cluster.nodeState(node, 'ready')
  cluster.plan()
  t.same(cluster.picture(web), ['1.1 running running', '1.2 remove running'], 'whichever comes first')
})

type Step =
  | { readonly type: 'down' | 'up'; readonly node: number }
  /** Every nth task advances by one state. */
  | { readonly type: 'obey'; readonly every: number }

t.test('a returning node keeps every running task that has not been replaced', async () => {
  const step: fc.Arbitrary<Step> = fc.oneof(
    fc.record({ type: fc.constantFrom('down' as const, 'up' as const), node: fc.nat(3) }),
    fc.record({ type: fc.constant('obey' as const), every: fc.integer({ min: 1, max: 3 }) }),
  )
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 6 }), fc.array(step, { maxLength: 25 }), (replicas, steps) => {
      const cluster = new BenchCluster()
      const nodes = cluster.nodes(4)
      const web = cluster.service('web', { replicas })
      cluster.settle()
      for (const step of steps) {
        if (step.type === 'obey') cluster.obey(({ handle }) => handle % step.every === 0)
        else cluster.nodeState(nodes[step.node] as string, step.type === 'up' ? 'ready' : 'down')
        // Ignore tasks that were already shut down, because a running task replaced them.
        const wanted = cluster
          .running(web)
          .filter(
            (task) =>
              step.type === 'up' &&
              task.node === nodes[step.node] &&
              cluster.running(web).every((other) => other === task || other.slot !== task.slot),
          )
        cluster.plan()
        for (const { handle } of wanted) assert.equal(cluster.tables.task(handle)?.desired, 'running')
        const slots = cluster.meantToRun(web).map(({ slot }) => slot)
        assert.equal(new Set(slots).size, slots.length, 'at most one task per slot is meant to run on live nodes')
      }
      for (const node of nodes) cluster.nodeState(node, 'ready')
      cluster.settle()
      assert.equal(cluster.running(web).length, replicas)
      assert.equal(
        cluster.tables.taskCount() - cluster.running(web).length,
        cluster.tasks(web).filter(({ desired }) => desired === 'shutdown').length,
      )
    }),
    { numRuns: 300 },
  )
})

for (const replacement of ['pending', 'assigned', 'ready', 'starting'] as const) {
  t.test(`a job completes on an unreachable node while its replacement is ${replacement}`, async (t) => {
    const { cluster, web, node } = lost(replacement, { restart: { when: 'on-failure' } })
    cluster.observe(cluster.inSlot(web, 1)[0] as Task, 'complete')
    cluster.nodeState(node, 'ready')
    cluster.settle()
    if (replacement === 'starting') t.equal(cluster.running(web)[0]?.generation, 2, 'a replacement that has started continues')
    else t.same(cluster.picture(web), ['1.1 shutdown complete'], 'the job does not run again')
  })
}

t.test('a job that completed before its program changed runs again', async (t) => {
  const { cluster, web } = lost('pending', { restart: { when: 'on-failure' } })
  cluster.observe(cluster.inSlot(web, 1)[0] as Task, 'complete')
  cluster.update(web, { task: { command: ['v2'] }, restart: { when: 'on-failure' } })
  cluster.node('b')
  cluster.settle()
  t.match(cluster.running(web), [{ specVersion: 2 }])
})

t.test('a task continues when its node returns if none of its replacements could start', async (t) => {
  const cluster = new BenchCluster()
  const node = cluster.node('a')
  const web = cluster.service('web', { restart: { attemptsMax: 2, delayMs: 1_000 } })
  cluster.settle()
  cluster.node('b')
  cluster.nodeState(node, 'down')
  for (let second = 0; second < 10; second++) {
    cluster.plan()
    for (const task of cluster.meantToRun(web)) cluster.observe(task, 'rejected', 'no such command')
    cluster.nowMs += 1_000
  }
  cluster.nodeState(node, 'ready')
  cluster.settle()
  t.match(cluster.running(web), [{ generation: 1 }])
})

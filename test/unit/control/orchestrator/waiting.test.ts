/**
 * Tests the explanations (`waitsFor`) of why a task may prepare but not yet start, which is its desired state `ready`. In the
 * simulated `BenchCluster`, `observe` reports a task's state, `plan` runs the planners, `obey` moves tasks to their desired
 * states, and `settle` repeats both.
 */
import t from 'tap'
import { waitsFor } from '../../../../lib/control/orchestrator/index.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster, type ServiceShape } from './bench-cluster.js'

/** Starts one task on node a and leaves node b free, to examine why the task's successor waits. */
function singleTaskCluster(shape: ServiceShape) {
  const cluster = new BenchCluster()
  const node = cluster.node('a')
  const web = cluster.service('web', { replicas: 1, ...shape })
  cluster.settle()
  cluster.node('b')
  const first = cluster.running(web)[0] as Task
  const reported = (): string | undefined => {
    const last = cluster.tasks(web).reduce((newest, task) => (task.generation > newest.generation ? task : newest))
    return waitsFor(cluster.tables, last, cluster.silence, cluster.nowMs)
  }
  return { cluster, web, node, first, reported }
}

t.test('a task that runs waits for nothing', async (t) => {
  t.equal(singleTaskCluster({}).reported(), undefined)
})

t.test('a task in a restart delay reports the remaining time', async (t) => {
  const { cluster, first, reported } = singleTaskCluster({ restart: { delayMs: 9_000 } })
  cluster.observe(first, 'failed')
  cluster.settle()
  t.equal(reported(), 'waits 9 s after the attempt before it')
  cluster.nowMs += 4_500
  t.equal(reported(), 'waits 5 s after the attempt before it')
  cluster.nowMs += 4_500
  cluster.settle()
  t.equal(reported(), undefined)
})

t.test('a task reports a predecessor that may still run on an unreachable node', async (t) => {
  const { cluster, node, first, reported } = singleTaskCluster({
    task: { command: ['x'], selfFenceAfterMs: 20_000, stopGraceMs: 1_000 },
  })
  // A task with `selfFenceAfterMs` stops itself once its node has had no contact with the leader for that long. The leader waits
  // for that, the stop grace period and a margin: about 24 s, of which 8 s have passed.
  let silentMs = 8_000
  cluster.silence = (id) => (id === node ? silentMs : 0)
  cluster.nodeState(node, 'down')
  cluster.settle()
  t.match(
    reported(),
    new RegExp(`^waits: \\S+\\.1\\.${first.generation} may still run on a and stops itself within 16 s of silence$`),
  )
  silentMs = 30_000
  t.equal(reported(), undefined)
})

t.test('a task reports a predecessor that is still stopping', async (t) => {
  const { cluster, web, first, reported } = singleTaskCluster({})
  cluster.update(web, { replicas: 1, task: { command: ['y'] } })
  cluster.plan()
  cluster.obey((task) => task.handle !== first.handle)
  cluster.plan()
  t.match(reported(), /^waits for the one before it to stop, \d\d s at most$/)
})

t.test('a delay does not hide that a task waits for its data', async (t) => {
  const { cluster, web, first, reported } = singleTaskCluster({ restart: { delayMs: 9_000 } })
  cluster.observe(first, 'failed')
  cluster.plan()
  const next = cluster.tasks(web).at(-1) as Task
  cluster.observe(next, 'preparing', 'preparing')
  t.match(reported(), /^waits 9 s/)
  cluster.apply({ op: 'tasks.progress', tasks: [next.handle], message: `waits for its data: it is missing` })
  // Without an explanation from `waitsFor`, the task's own message is shown.
  t.equal(reported(), undefined)
})

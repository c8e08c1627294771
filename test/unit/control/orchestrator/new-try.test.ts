/**
 * Tests restarts of a service. A "new try" is what deploying an unchanged spec does: it restarts failed slots (replicas) and
 * resets their restart attempts. A slot is "exhausted" once it has used those up.
 *
 * In the simulated `BenchCluster`, `settle` plans and moves tasks to their desired states; `settleWithin` also advances time, by
 * up to a minute.
 */
import t from 'tap'
import { exhaustedTask, retryFailedOps, slotEnd } from '../../../../lib/control/orchestrator/index.js'
import type { RestartPolicy } from '../../../../lib/model/spec/service.js'
import { BenchCluster } from './bench-cluster.js'

function cluster(restart: RestartPolicy, replicas = 1): { cluster: BenchCluster; web: string } {
  const cluster = new BenchCluster()
  cluster.nodes(3)
  const web = cluster.service('web', { replicas, restart })
  cluster.settleWithin()
  return { cluster, web }
}

function fail(cluster: BenchCluster, web: string, slot = 1): void {
  const task = cluster.inSlot(web, slot).at(-1)
  if (task !== undefined) cluster.observe(task, 'failed', 'exited with code 1')
  cluster.settleWithin()
}

/** The tasks that should run, as `slot.attempt state`. A task that waits for its restart delay is `ready`. */
const picture = (cluster: BenchCluster, web: string): string[] =>
  cluster.meantToRun(web).map(({ slot, generation, observed }) => `${slot}.${generation} ${observed}`)

t.test('a new try restarts exhausted slots, keeps running tasks, and resets the attempts', async (t) => {
  const { cluster: c, web } = cluster({ attemptsMax: 1, delayMs: 1_000 }, 2)
  fail(c, web)
  fail(c, web)
  t.match(exhaustedTask(c.tables, web, 1), { generation: 2 })
  fail(c, web, 2)
  t.same(picture(c, web), ['2.2 running'])

  // The operations of a new try.
  const ops = retryFailedOps(c.tables, web)
  t.same(ops, [{ op: 'service.restart', id: web, tasks: 'failed' }])
  c.apply(...ops)
  c.settle()
  t.same(picture(c, web), ['1.3 running', '2.2 running'], 'at once, without a delay')
  t.same(retryFailedOps(c.tables, web), [], 'and a second deploy writes nothing')

  for (const slot of [1, 2]) {
    fail(c, web, slot)
    t.equal(exhaustedTask(c.tables, web, slot), undefined, 'the slot may restart once more')
    fail(c, web, slot)
    t.match(slotEnd(c.tables, web, slot), { kind: 'exhausted', reason: '1 of 1 restarts used up' })
  }
})

t.test('a new try does not wait for the restart delay of the old one', async (t) => {
  const { cluster: c, web } = cluster({ delayMs: 3_600_000 })
  fail(c, web)
  t.same(picture(c, web), ['1.2 ready'])
  c.apply(...retryFailedOps(c.tables, web))
  c.settle()
  t.same(picture(c, web), ['1.2 running'])
})

t.test('a new try leaves a completed task alone, but a restart of all tasks runs it again', async (t) => {
  const { cluster: c, web } = cluster({ when: 'none' }, 2)
  const [first, second] = c.tasks(web)
  if (first === undefined || second === undefined) throw new Error('two tasks run')
  c.observe(first, 'complete')
  c.observe(second, 'failed')
  c.settle()
  t.match(slotEnd(c.tables, web, 1), { kind: 'finished' })
  t.match(slotEnd(c.tables, web, 2), { kind: 'exhausted' })
  c.apply(...retryFailedOps(c.tables, web))
  c.settle()
  t.same(picture(c, web), ['2.2 running'])
  c.apply({ op: 'service.restart', id: web, tasks: 'all' })
  c.settleWithin()
  t.same(picture(c, web), ['1.2 running', '2.3 running'])
})

t.test('a restart of all tasks replaces one running task at a time, and each once', async (t) => {
  const { cluster: c, web } = cluster({}, 4)
  c.apply({ op: 'service.restart', id: web, tasks: 'all' })
  let least = 4
  for (let round = 0; round < 200; round++) {
    c.plan()
    least = Math.min(least, c.running(web).length)
    if (c.obey()) continue
    const wakeAtMs = c.wakeAtMs()
    if (wakeAtMs === undefined) break
    c.nowMs = wakeAtMs
  }
  t.equal(least, 3)
  t.same(picture(c, web), ['1.2 running', '2.2 running', '3.2 running', '4.2 running'])
  c.apply({ op: 'service.restart', id: web, tasks: 'failed' })
  c.settleWithin()
  t.same(
    picture(c, web),
    ['1.2 running', '2.2 running', '3.2 running', '4.2 running'],
    'a new try leaves the running tasks alone',
  )
})

t.test('a new try takes effect even if an older plan then shuts down the failed task', async (t) => {
  const { cluster: c, web } = cluster({ when: 'none' })
  const [task] = c.tasks(web)
  if (task === undefined) throw new Error('a task runs')
  c.observe(task, 'failed')
  const older = c.planOnly()
  t.match(older, [{ op: 'tasks.desire', desired: 'shutdown' }])
  c.nowMs += 1
  c.apply(...retryFailedOps(c.tables, web))
  c.apply(...older)
  c.settle()
  t.same(picture(c, web), ['1.2 running'])
})

/**
 * Tests the backoff for a task whose nodes keep dying within a minute of its start, and which may be the cause. The first death
 * causes no delay. If the task has killed half of the nodes, or more than its restart limit, it is quarantined: it is retried
 * only every ten minutes. That takes three deaths, or two within 5 s of the start, and a restart limit of 1 counts as 2. There is
 * no quarantine while an older replica of the same version still runs. `deathsText` is the explanation shown to the
 * user.
 *
 * In the simulated `BenchCluster`, `observe` reports a task's state, `settle` plans and moves tasks to their desired states, and
 * `settleWithin` also advances time.
 */
import t from 'tap'
import { delayText, retryFailedOps, slotEnd, waitsFor } from '../../../../lib/control/orchestrator/index.js'
import { deathsText } from '../../../../lib/control/orchestrator/node-death.js'
import type { Task } from '../../../../lib/model/tasks/task.js'
import { BenchCluster, type ServiceShape } from './bench-cluster.js'

const newest = (cluster: BenchCluster, web: string): Task => cluster.inSlot(web, 1).at(-1) as Task

/** Kills the task's node after `uptimeMs`. Returns the delay before the next attempt. */
function killNode(cluster: BenchCluster, web: string, uptimeMs = 1_000): number {
  cluster.nowMs += uptimeMs
  cluster.nodeState(newest(cluster, web).node as string, 'down')
  const diedMs = cluster.nowMs
  return nextStartMs(cluster, web) - diedMs
}

/** Advances the clock to the start of the newest attempt, and returns that time. */
function nextStartMs(cluster: BenchCluster, web: string): number {
  cluster.settle()
  cluster.nowMs = newest(cluster, web).startAfterMs ?? 0
  cluster.settle()
  return cluster.nowMs
}

/** Restarts a dead node, which reports the end of its tasks. */
function revive(cluster: BenchCluster, node: string): void {
  for (const task of [...cluster.tables.tasksOfNode(node)])
    if (task.observed === 'running') cluster.observe(task, 'failed', 'the peer restarted')
  cluster.nodeState(node, 'ready')
}

/** Three workers, of which the task has just killed two. */
function quarantined(shape: ServiceShape = {}): { cluster: BenchCluster; web: string; first: string } {
  const cluster = new BenchCluster()
  cluster.nodes(3)
  const web = cluster.service('web', { restart: { delayMs: 5_000 }, ...shape })
  cluster.settle()
  const first = newest(cluster, web).node as string
  killNode(cluster, web)
  cluster.nodeState(newest(cluster, web).node as string, 'down')
  cluster.settle()
  return { cluster, web, first }
}

t.test('a task that crashes its node is moved at once the first time, then with exponential backoff', async (t) => {
  const cluster = new BenchCluster()
  for (const letter of 'abcdefghijklmnopq') cluster.node(letter)
  const web = cluster.service('web', { restart: { delayMs: 5_000 } })
  cluster.settle()
  const waits = Array.from({ length: 8 }, () => killNode(cluster, web))
  t.same(waits, [0, 5_000, 10_000, 20_000, 40_000, 60_000, 60_000, 60_000])
  t.equal(newest(cluster, web).observed, 'running')
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), '8 nodes died while they ran it')
  cluster.nowMs += 60_000
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), undefined, 'it runs well now')
  t.equal(
    deathsText(cluster.tables, cluster.inSlot(web, 1)[1] as Task, cluster.nowMs),
    undefined,
    'only the newest attempt has the explanation',
  )
})

t.test('attempts that fail during their delay because the engine is down do not lengthen the delay', async (t) => {
  const cluster = new BenchCluster()
  cluster.node('a')
  const web = cluster.service('web', { restart: { delayMs: 5_000 } })
  const starts = Array.from({ length: 6 }, () => {
    cluster.settle()
    cluster.nowMs += 500
    cluster.observe(newest(cluster, web), 'failed', 'its Docker engine stopped or restarted')
    cluster.settle()
    return newest(cluster, web).startAfterMs
  })
  t.same(starts.slice(1), Array(5).fill(starts[1]))
  t.ok(starts[1], 'the second death has its delay')
})

t.test('nodes that die after a minute or more are no fault of the task', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(5)
  const web = cluster.service('web', {})
  cluster.settle()
  for (let death = 0; death < 4; death++) {
    cluster.nowMs += 60_000
    t.equal(killNode(cluster, web), 0)
  }
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), undefined)
})

t.test('a lone node that loses its power again and again runs its task each time, whatever the limit', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(1)
  const web = cluster.service('web', { restart: { delayMs: 500, attemptsMax: 1 } })
  cluster.settle()
  const waits: number[] = []
  for (let cut = 0; cut < 5; cut++) {
    cluster.nowMs += 7_000
    cluster.observe(newest(cluster, web), 'failed', 'the peer restarted')
    const cutMs = cluster.nowMs
    waits.push(nextStartMs(cluster, web) - cutMs)
    t.equal(newest(cluster, web).observed, 'running')
  }
  t.same(waits, [0, 1_000, 2_000, 4_000, 8_000])
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), 'its node died 5 times while it ran there')
  cluster.observe(newest(cluster, web), 'failed')
  cluster.settleWithin()
  t.equal(newest(cluster, web).observed, 'running', 'the node deaths used up no restart attempt')
  cluster.observe(newest(cluster, web), 'failed')
  cluster.settleWithin()
  t.match(slotEnd(cluster.tables, web, 1), { kind: 'exhausted' })
})

t.test('graceful shutdowns of several peers in a row cause no delay', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(4)
  const web = cluster.service('web', { restart: { when: 'none' } })
  cluster.settle()
  for (let stop = 0; stop < 3; stop++) {
    const task = newest(cluster, web)
    cluster.observe(task, 'shutdown', 'the peer stopped')
    cluster.apply({ op: 'node.status', id: task.node as string, state: 'down', message: 'stopped' })
    cluster.settle()
    t.match(newest(cluster, web), { generation: stop + 2, observed: 'running' })
  }
})

t.test('two deaths that may be a coincidence keep a task off the last worker for 30 s', async (t) => {
  const cluster = new BenchCluster()
  cluster.apply({ op: 'node.update', id: cluster.node('manager'), availability: 'drain' })
  const workers = cluster.nodes(3)
  const web = cluster.service('web', { restart: { delayMs: 5_000, attemptsMax: 2 } })
  cluster.settle()
  t.same([killNode(cluster, web, 6_000), killNode(cluster, web)], [0, 30_000])
  for (const worker of workers.slice(0, 2)) revive(cluster, worker)
  t.equal(killNode(cluster, web), 60_000, 'the delay keeps growing after the nodes have returned')
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), '3 nodes died while they ran it')
})

// Columns: the case, the number of nodes, the restart limit (0 for none), and the expected delay after each death.
for (const [what, nodes, attemptsMax, waits] of [
  ['two of three nodes', 3, 0, [0, 600_000]],
  ['half of the nodes', 8, 0, [0, 5_000, 10_000, 600_000, 600_000]],
  ['more nodes than max_attempts', 10, 2, [0, 5_000, 600_000, 600_000]],
] as const) {
  t.test(`a task that has killed ${what} is tried every ten minutes`, async (t) => {
    const cluster = new BenchCluster()
    cluster.nodes(nodes)
    const web = cluster.service('web', { restart: { delayMs: 5_000, attemptsMax } })
    cluster.settle()
    t.same(
      waits.map(() => killNode(cluster, web)),
      waits,
    )
    t.equal(newest(cluster, web).observed, 'running')
  })
}

t.test('the nodes that all replicas have killed count together', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(10)
  const web = cluster.service('web', { replicas: 3 })
  cluster.settle()
  for (let round = 0; round < 2; round++) {
    cluster.nowMs += 1_000
    for (const { node } of cluster.running(web)) cluster.nodeState(node as string, 'down')
    cluster.settle()
  }
  cluster.settleWithin(500_000)
  t.same(cluster.running(web), [])
})

t.test('a quarantine becomes the usual backoff when a node returns', async (t) => {
  const { cluster, web, first } = quarantined()
  cluster.nowMs += 120_000
  revive(cluster, first)
  const backMs = cluster.nowMs
  t.equal(nextStartMs(cluster, web) - backMs, 5_000)
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), '2 nodes died while they ran it')
  t.equal(killNode(cluster, web), 600_000, 'the earlier deaths still count')
})

t.test('a quarantine names its remedy, and a deploy without changes ends it', async (t) => {
  const { cluster, web } = quarantined()
  t.match(waitsFor(cluster.tables, newest(cluster, web), cluster.silence, cluster.nowMs), /^waits 600 s .* service restart web/)
  t.equal(delayText(cluster.tables, newest(cluster, web)), 'delayed by 600 s: 2 nodes died while they ran it')
  cluster.apply(...retryFailedOps(cluster.tables, web))
  cluster.settle()
  t.equal(cluster.running(web).length, 1)
})

t.test('the quarantine of a job also ends when a node returns', async (t) => {
  const { cluster, web, first } = quarantined({ mode: { job: {} } })
  t.equal(newest(cluster, web).startAfterMs, cluster.nowMs + 600_000)
  revive(cluster, first)
  const backMs = cluster.nowMs
  t.equal(nextStartMs(cluster, web) - backMs, 5_000)
  t.equal(newest(cluster, web).observed, 'running')
})

t.test('nodes that are restarted use up no attempt, and the delay still grows', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(3)
  const web = cluster.service('web', { restart: { delayMs: 5_000, attemptsMax: 1 } })
  cluster.settle()
  const waits = Array.from({ length: 8 }, () => {
    const node = newest(cluster, web).node as string
    const waitMs = killNode(cluster, web)
    revive(cluster, node)
    return waitMs
  })
  t.same(waits, [0, 5_000, 10_000, 20_000, 40_000, 60_000, 60_000, 60_000])
  t.equal(deathsText(cluster.tables, newest(cluster, web), cluster.nowMs), '2 nodes died while they ran it, 6 times in a row')
})

for (const [what, replicas, uptimeMs] of [
  ['has a replica that keeps running', 5, 0],
  ['had run for 15 s', 1, 15_000],
] as const) {
  t.test(`a task that ${what} moves at once when two nodes die in a row, but waits after the third`, async (t) => {
    const cluster = new BenchCluster()
    cluster.nodes(7)
    const web = cluster.service('web', { replicas })
    cluster.settle()
    cluster.nowMs += uptimeMs
    t.same([killNode(cluster, web), killNode(cluster, web), killNode(cluster, web)], [0, 0, 5_000])
    t.equal(cluster.running(web).length, replicas)
  })
}

t.test('a harmless service moves to the last worker at once while the task that killed the others waits', async (t) => {
  const cluster = new BenchCluster()
  cluster.nodes(3)
  const web = cluster.service('web', { replicas: 6 })
  const bad = cluster.service('bad')
  cluster.settle()
  for (let death = 0; death < 2; death++) {
    cluster.nowMs += 2_000
    cluster.nodeState(newest(cluster, bad).node as string, 'down')
    cluster.settle()
    t.equal(cluster.running(web).length, 6)
  }
  t.match(newest(cluster, bad), { desired: 'ready', startAfterMs: cluster.nowMs + 600_000 })
})
